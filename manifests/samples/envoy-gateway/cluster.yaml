# A cluster that keeps the counters of Envoy Gateway's rate limit service, in place of Redis.
apiVersion: quorate.dev/v1alpha1
kind: RateLimitCluster
metadata:
  name: counters
  namespace: envoy-gateway-system
spec:
  version: 0.6.0
  redisProtocol: true
  network:
    # Without tokens, every client that reaches the port can change all keys.
    clientsFrom:
    - podSelector:
        matchLabels: {app.kubernetes.io/name: envoy-ratelimit}
