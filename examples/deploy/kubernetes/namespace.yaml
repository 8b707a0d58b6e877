# Not in kustomization.yaml: the Secrets need it first, and `kubectl delete -k` must not take the volumes with it.
apiVersion: v1
kind: Namespace
metadata:
  name: notes
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
