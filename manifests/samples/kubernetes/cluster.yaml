# A cluster of three nodes. All other fields have defaults; see docs/reference/resources.md.
apiVersion: quorate.dev/v1alpha1
kind: RateLimitCluster
metadata:
  name: edge
  namespace: default
spec:
  version: 0.6.0
  replicas: 3
  storage:
    size: 1Gi
  # Namespaces whose policies may use this cluster, in addition to its own.
  allowedNamespaces: [shop]
