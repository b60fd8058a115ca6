# Values for Envoy Gateway's Helm chart, with which its global rate limits count in the cluster of cluster.yaml.
config:
  envoyGateway:
    rateLimit:
      backend:
        type: Redis
        redis:
          url: counters.envoy-gateway-system.svc.cluster.local:6379
      # The default of 20ms is shorter than the election of a leader.
      timeout: 3s
      # By default, requests pass uncounted while there is no decision.
      failClosed: true
    provider:
      kubernetes:
        rateLimitDeployment:
          container:
            env:
            # By default, each key stays for up to 300 s after its window.
            - {name: EXPIRATION_JITTER_MAX_SECONDS, value: "0"}
