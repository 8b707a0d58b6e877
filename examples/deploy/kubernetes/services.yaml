# For browsers. Any ready pod will do, because the proxy forwards writes to the primary.
apiVersion: v1
kind: Service
metadata:
  name: notes
spec:
  selector:
    app.kubernetes.io/name: notes
  ports:
    - {name: http, port: 80, targetPort: 8080}
---
# Leads to the primary, which sets the selector. It has none here, so that `kubectl apply` does not reset it.
apiVersion: v1
kind: Service
metadata:
  name: notes-primary
spec:
  publishNotReadyAddresses: true        # a pod can be the primary before its application is ready
  ports:
    - {name: http, port: 80, targetPort: 8080}
    - {name: litefs, port: 20202, targetPort: 20202}
---
# Gives each pod the name by which the other nodes reach it.
apiVersion: v1
kind: Service
metadata:
  name: notes-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true        # no pod is ready until the nodes have found each other
  selector:
    app.kubernetes.io/name: notes
  ports:
    - {name: litefs, port: 20202, targetPort: 20202}
