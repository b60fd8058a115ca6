# The client acme may send 1,000,000 requests a day instead of the 10,000 of policy.yaml.
apiVersion: quorate.dev/v1alpha1
kind: QuotaOverride
metadata:
  name: acme
  namespace: default
spec:
  policyRef:
    name: search
  match:
  - {key: client_id, exact: acme}
  limits:
  - {name: daily, limit: 1000000}
