{{- $name := include "litefs.name" . }}
{{- $proxyPort := include "litefs.proxyPort" . }}
{{- $app := .Values.app }}
{{- $node := .Values.litefs }}
{{- /* What the node's container has of the application's values. */}}
{{- $guest := $app.standby | ternary $app (dict "env" list "envFrom" list "volumeMounts" list) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  {{- include "litefs.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $name }}-nodes
  podManagementPolicy: Parallel         # one pod alone elects no primary, and so would never become ready
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels:
      {{ include "litefs.selector" . }}
  template:
    metadata:
      labels:
        {{ include "litefs.selector" . }}
        {{- with omit .Values.podLabels "app.kubernetes.io/name" }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        kubectl.kubernetes.io/default-container: litefs
        # A change of the configuration, or of keys among the values, restarts the pods one by one.
        checksum/config: {{ print (include "litefs.config" .) (toJson .Values.secret) | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ quote $name }}
      automountServiceAccountToken: false       # only the node gets a token, from the volume `account`
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- $placement := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
      {{- include "litefs.given" $placement | nindent 6 }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}{{ toYaml . | nindent 8 }}{{ else }}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              {{ include "litefs.selector" . }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{ include "litefs.selector" . }}
        {{- end }}

      initContainers:
        - name: {{ $app.standby | ternary "program" "litefs" }}
          {{- include "litefs.container" (dict "key" "litefs" "values" $node "tag" .Chart.AppVersion) | nindent 10 }}
          {{- if $app.standby }}
          args: [version, -copy, /program/litefs]
          volumeMounts:
            - {name: program, mountPath: /program}

      containers:
        # The node runs in the application's image, so that it can start, freeze and end the application.
        - name: litefs
          {{- include "litefs.container" (dict "key" "app" "values" $app "tag" "") | nindent 10 }}
          command: [/usr/local/bin/litefs, serve, -config, /etc/litefs.yml]
          {{- else }}
          args: [serve]
          restartPolicy: Always         # a sidecar: it starts before the other containers, and stops after them
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- with concat $node.env $guest.env }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- $sources := $guest.envFrom }}
          {{- if and .Values.backup.enabled .Values.backup.credentials.fromSecret }}
          {{- range $guest.env }}
          {{- if eq .name "AWS_ACCESS_KEY_ID" }}{{ fail "with app.standby, AWS_ACCESS_KEY_ID is the backup's: give the application its key under another name" }}{{ end }}
          {{- end }}
          {{- $sources = append $sources (dict "secretRef" (dict "name" (include "litefs.bucketSecret" .))) }}
          {{- end }}
          {{- include "litefs.given" (dict "envFrom" $sources) | nindent 10 }}
          ports:
            - {name: http, containerPort: {{ $proxyPort }}}
            - {name: litefs, containerPort: 20202}
          # These two paths need neither TLS nor a token.
          startupProbe:                 # holds the other containers back until the node has the databases
            httpGet: {path: /readyz, port: 20202}
            periodSeconds: 2
            failureThreshold: 1800      # an hour, for a restore or a first copy
          readinessProbe:               # a rollout goes on only when this node follows the primary
            {{- if $app.standby }}
            httpGet: {path: /litefs/health, port: {{ $proxyPort }}}     # or leads, with its application up
            {{- else }}
            httpGet: {path: "/readyz{{ with $node.maxLag }}?max-lag={{ . }}{{ end }}", port: 20202}
            {{- end }}
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /healthz, port: 20202}
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            {{- if $app.standby }}
            preStop:                    # until the Services have stopped sending requests here
              sleep: {seconds: 5}
            {{- else }}
            preStop:                    # runs at once, so writes go on elsewhere while the application stops
              exec:
                command: [litefs, handoff, -if-primary]
            {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/litefs}
            {{- if $app.standby }}
            - {name: data, mountPath: {{ quote $app.databaseDir }}, subPath: app}
            - {name: program, mountPath: /usr/local/bin/litefs, subPath: litefs, readOnly: true}
            {{- end }}
            - {name: config, mountPath: /etc/litefs.yml, subPath: litefs.yml, readOnly: true}
            - {name: keys, mountPath: /etc/litefs, readOnly: true}
            {{- if .Values.primaryService.enabled }}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            {{- end }}
            - {name: litefs-tmp, mountPath: /tmp}
            {{- with concat $node.volumeMounts $guest.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}

      {{- if not $app.standby }}
        {{- if $app.migrate }}
        # A migration may make the node the primary. The role is then given away, because no application takes writes
        # here yet, and none will if the migration has failed. The brackets keep an `exit` from skipping that.
        - name: migrate
          {{- include "litefs.container" (dict "key" "app" "values" $app "tag" "") | nindent 10 }}
          {{- include "litefs.given" (pick $app "env" "envFrom") | nindent 10 }}
          command:
            - sh
            - -c
            - |
              (
              {{- trim $app.migrate | nindent 14 }}
              )
              status=$?
              litefs handoff -if-primary -data /var/lib/litefs
              exit $status
          volumeMounts:
            - {name: data, mountPath: /var/lib/litefs}
            {{- if ne (clean $app.databaseDir) "/var/lib/litefs/db" }}
            - {name: data, mountPath: {{ quote $app.databaseDir }}, subPath: db}
            {{- end }}
            - {name: app-tmp, mountPath: /tmp}
            {{- with $app.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- end }}

      containers:
        # It sees the databases, but neither the node's socket nor its keys.
        - name: app
          {{- include "litefs.container" (dict "key" "app" "values" $app "tag" "") | nindent 10 }}
          {{- include "litefs.given" (pick $app "command" "args" "env" "envFrom") | nindent 10 }}
          {{- with $app.healthPath }}
          readinessProbe:               # through the proxy, as the application listens only on loopback
            httpGet:
              path: {{ quote . }}
              port: {{ $proxyPort }}
              httpHeaders: [{name: Litefs-Local, value: "1"}]   # this pod's application, and never the primary's
            periodSeconds: 5
            timeoutSeconds: 3
          {{- end }}
          lifecycle:
            preStop:                    # until the Services have stopped sending requests here
              sleep: {seconds: 5}
          volumeMounts:
            - {name: data, mountPath: {{ quote $app.databaseDir }}, subPath: db}
            - {name: app-tmp, mountPath: /tmp}
            {{- with $app.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      {{- end }}

      volumes:
        - name: config
          configMap: {name: {{ $name }}-litefs}
        - name: keys
          secret: {secretName: {{ include "litefs.keysSecret" . | quote }}, defaultMode: 288}      # 0440
        {{- if .Values.primaryService.enabled }}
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
        {{- end }}
        - {name: litefs-tmp, emptyDir: {}}
        - {name: {{ $app.standby | ternary "program" "app-tmp" }}, emptyDir: {}}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}

  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]    # a disk, not a network file system
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
