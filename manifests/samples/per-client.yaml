# The policy of the README: each client gets two requests a minute.
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: per-client}
spec:
  domain: demo
  limits: [{limit: 2, window: 1m}]
