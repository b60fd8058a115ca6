# A binding for nginx-binding.conf, traefik-binding.yaml and external-auth.yaml. It sends each request to the domain of
# policy.yaml, with its client and its path. `clusterRef` names the cluster on Kubernetes, and is ignored elsewhere.
apiVersion: quorate.dev/v1alpha1
kind: QuotaBinding
metadata: {name: web}
spec:
  clusterRef: {name: edge}
  domain: edge
  # Less than the 3 s that the gateways wait.
  timeout: 2s
  keys:
  - {key: client_id, from: Header, name: X-Client-Id}
  - {key: path, from: Path}
