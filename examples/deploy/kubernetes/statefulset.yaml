apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: notes
spec:
  replicas: 3
  serviceName: notes-nodes
  podManagementPolicy: Parallel         # one pod alone elects no primary, and so would never become ready
  minReadySeconds: 30                   # as long as the cluster's DNS may keep a pod's former address
  selector:
    matchLabels:
      app.kubernetes.io/name: notes
  template:
    metadata:
      labels:
        app.kubernetes.io/name: notes
      annotations:
        kubectl.kubernetes.io/default-container: litefs
    spec:
      serviceAccountName: notes
      automountServiceAccountToken: false       # only the node gets a token, from the volume `account`
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90         # for the application, a handoff and the backup's last upload
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch     # else each start would change the databases' permissions
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: notes
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: notes

      initContainers:
        - name: litefs
          image: litefs
          args: [serve]
          restartPolicy: Always         # a sidecar: it starts before the other containers, and stops after them
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          envFrom:
            - secretRef:
                name: notes-bucket      # BACKUP_URL, and the variables AWS_*
          ports:
            - {name: http, containerPort: 8080}
            - {name: litefs, containerPort: 20202}
          # These two paths need neither TLS nor a token.
          startupProbe:                 # holds the other containers back until the node has the databases
            httpGet: {path: /readyz, port: 20202}
            periodSeconds: 2
            failureThreshold: 1800      # an hour, for a restore or a first copy
          readinessProbe:               # a rollout goes on only when this node follows the primary
            httpGet: {path: "/readyz?max-lag=10s", port: 20202}
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /healthz, port: 20202}
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop:                    # runs at once, so writes go on elsewhere while the application stops
              exec:
                command: [litefs, handoff, -if-primary]
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/litefs}
            - {name: config, mountPath: /etc/litefs.yml, subPath: litefs.yml, readOnly: true}
            - {name: keys, mountPath: /etc/litefs, readOnly: true}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            - {name: litefs-tmp, mountPath: /tmp}

        # If a migration is still to do, this makes the node the primary, through the socket in its data directory.
        # It then gives the role away, because no application takes writes here yet, and none will if it has failed.
        - name: migrate
          image: notes
          command:
            - sh
            - -c
            - |
              ./migrate-beside-node -data /var/lib/litefs
              status=$?
              litefs handoff -if-primary -data /var/lib/litefs
              exit $status
          env:
            - {name: DATABASE, value: /var/lib/litefs/db/notes.db}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/litefs}
            - {name: app-tmp, mountPath: /tmp}

      containers:
        # It sees the databases, but neither the node's socket nor its keys.
        - name: app
          image: notes
          command: [gunicorn, --bind, "127.0.0.1:8081", --threads, "8", --keep-alive, "0", "app:app"]
          env:
            - {name: DATABASE, value: /var/lib/litefs/db/notes.db}
          readinessProbe:               # through the proxy, as the application listens only on loopback
            httpGet:
              path: /healthz
              port: 8080
              httpHeaders: [{name: Litefs-Local, value: "1"}]   # this pod's application, and never the primary's
            periodSeconds: 5
            timeoutSeconds: 3
          lifecycle:
            preStop:                    # until the Services have stopped sending requests here
              sleep: {seconds: 5}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/litefs/db, subPath: db}
            - {name: app-tmp, mountPath: /tmp}

      volumes:
        - name: config
          configMap: {name: notes-litefs}
        - name: keys
          secret: {secretName: notes-keys, defaultMode: 288}      # 0440
        - name: account
          projected:
            defaultMode: 288
            sources:
              - serviceAccountToken: {path: token}
              - configMap:
                  name: kube-root-ca.crt
                  items: [{key: ca.crt, path: ca.crt}]
              - downwardAPI:
                  items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]
        - {name: litefs-tmp, emptyDir: {}}
        - {name: app-tmp, emptyDir: {}}

  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]    # a disk, not a network file system
        resources:
          requests: {storage: 10Gi}
