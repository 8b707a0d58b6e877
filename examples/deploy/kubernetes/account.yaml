# Lets the primary point the Service notes-primary at its own pod, and nothing else.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: notes
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: notes-primary
rules:
  - apiGroups: [""]
    resources: [services]
    resourceNames: [notes-primary]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: notes-primary
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: notes-primary
subjects:
  - kind: ServiceAccount
    name: notes
