# Applies policy.yaml to all requests of the HTTPRoute `search`, behind Envoy Gateway. The client is the subject of the
# JWT that the route's SecurityPolicy has verified; see docs/guides/routes.md.
apiVersion: quorate.dev/v1alpha1
kind: QuotaBinding
metadata:
  name: search
  namespace: default
spec:
  clusterRef:
    name: edge
  targetRefs:
  - {group: gateway.networking.k8s.io, kind: HTTPRoute, name: search}
  domain: default
  keys:
  - {key: client_id, from: Claim, name: sub}
