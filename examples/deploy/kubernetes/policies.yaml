# Raft needs two of the three pods.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: notes
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: notes
---
# Anyone may reach the proxy. The nodes' port is for the nodes, and for pods with the label notes-client=true.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: notes
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: notes
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 8080
    - ports:
        - port: 20202
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: notes
        - podSelector:
            matchLabels:
              notes-client: "true"
