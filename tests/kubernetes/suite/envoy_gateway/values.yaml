# What Envoy Gateway's chart needs on the test cluster.
global:
  images:
    ratelimit: {image: "localhost/ratelimit:1"}
# The API server cannot reach Services, so it could not call this webhook.
topologyInjector: {enabled: false}
# The controller shares two cores with everything else, and must not be restarted for being slow.
deployment:
  envoyGateway:
    startupProbe: {failureThreshold: 300}
    livenessProbe: {timeoutSeconds: 20}
    readinessProbe: {periodSeconds: 2, timeoutSeconds: 20}
config:
  envoyGateway:
    provider:
      kubernetes:
        leaderElection: {disable: true}
    # For an extension policy of the user's.
    extensionApis: {enableLua: true}
