# Each client gets two requests in a calendar month, and an account that records them.
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: free, namespace: shop}
spec:
  domain: api
  limits: [{name: monthly, algorithm: CalendarWindow, period: Month, limit: 2}]
  accounts: {}
