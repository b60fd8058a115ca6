# The operator. Limiters are configured in RateLimitClusters and not here, so a change of these values restarts none of
# them.

image:
  # The image without its tag.
  repository: quorate/operator
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
# Secrets with credentials for the registry, as in [{name: registry}].
imagePullSecrets: []

nodeImage:
  # The default of spec.image.repository for RateLimitClusters that are created from now on. Existing ones keep theirs.
  # It is part of the CRD, so it needs crds.install. Empty for the image of this release.
  repository: ""

# Labels of the chart's objects and pods, except the CRDs. For those of a cluster, set its spec.inheritedMetadata.
commonLabels: {}

# Number of operators. One is active, elected by a lease. The others take over about 15 s after it fails. Limiters
# decide requests without the operator.
replicas: 1

# Namespaces that the operator manages; empty for all. With a list it gets a Role in each of them, which must exist, and
# no cluster-wide permissions.
watchNamespaces: []

# Namespaces that were removed from watchNamespaces, or "*" if it was empty before. The operator gets permission to list
# the objects there and to write their status. It reports once in their conditions that no operator manages them
# (NotManaged). Remove them from here afterwards. Do not list a deleted namespace, because nothing can be installed in
# it.
formerNamespaces: []

crds:
  # Whether the chart installs and upgrades the CRDs of its four resources. They stay when the chart is
  # uninstalled, and so do all objects of these kinds and an admission policy that refuses older CRDs. Set `false` if you
  # install them another way, from manifests/crds.
  install: true

admissionWarnings:
  # Whether kubectl prints a warning when a change of a QuotaPolicy takes accounts away from its clients. It refuses
  # nothing. Not with watchNamespaces.
  enabled: true

serviceAccount:
  # `false` uses an existing one.
  create: true
  # Its name; defaults to the operator's name.
  name: ""
  annotations: {}

rbac:
  # Whether to create the roles of the operator. Set `false` if an administrator creates them.
  create: true
  # Whether namespace users get rights for the objects of Quorate: whoever may view, edit or administrate a namespace may
  # read its objects, write its policies, overrides and bindings, or write its RateLimitClusters too. Not with
  # watchNamespaces.
  aggregate: true

gatewayApi:
  # Whether the operator configures Envoy Gateway for the routes of QuotaBindings. It may then read HTTPRoutes, Gateways,
  # ListenerSets and their policies, and write its own EnvoyExtensionPolicies and ReferenceGrants. Gateway API need not be
  # installed.
  enabled: true
  # The namespace in which Envoy Gateway runs its proxies. A cluster with spec.network.clientsFrom lets them in.
  envoyGatewayNamespace: envoy-gateway-system

log:
  # A level (error, warn, info, debug), or target=level, comma separated.
  filter: info
  # json or text.
  format: json

resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}

# The user is that of the image, 65532, unless the platform chooses one, as OpenShift does.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# Settings that have no value here: see docs/reference/operator.md.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

podLabels: {}
podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []

podDisruptionBudget:
  # Whether drains evict one operator at a time, if there are two or more replicas.
  create: true

networkPolicy:
  # Whether to refuse connections to the operator, except to its port for probes and metrics.
  create: false
  # Who may connect to that port, as NetworkPolicyPeers; empty for everybody. For example:
  # [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  # For the metrics of limiters set spec.network.metricsFrom in each RateLimitCluster.
  metricsFrom: []

metrics:
  # Whether to create a Service for Prometheus, on port 8080.
  service: true
  # A ServiceMonitor for the Prometheus operator, whose CRDs must be installed.
  serviceMonitor:
    enabled: false
    interval: 30s
    # The labels by which your Prometheus selects ServiceMonitors.
    labels: {}
  # A PodMonitor for the limiters of all clusters.
  podMonitor:
    enabled: false
    interval: 30s
    labels: {}
  # The alerts in files/alerts.yaml, as a PrometheusRule. The runbook says what to do about each.
  rules:
    enabled: false
    labels: {}
    # The address of your copy of docs/guides/runbook.md. Each alert links to its section there.
    runbookUrl: ""
  # The Grafana dashboards in files/dashboards, as a ConfigMap with the label by which Grafana finds it.
  dashboards:
    enabled: false
    labels: {grafana_dashboard: "1"}
