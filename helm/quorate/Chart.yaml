apiVersion: v2
name: quorate
description: The operator of Quorate, a distributed rate limiter that needs no Redis, and its resources RateLimitCluster, QuotaPolicy, QuotaOverride and QuotaBinding.
type: application
# The chart, the operator and the limiter are released together, under one version.
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">= 1.31.0-0"
keywords: [rate-limiting, quota, raft, gateway-api]
annotations:
  artifacthub.io/category: networking
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Deep Insights
  artifacthub.io/crds: |
    - {kind: RateLimitCluster, version: v1alpha1, name: ratelimitclusters.quorate.dev, displayName: Rate limit cluster, description: A cluster of limiters}
    - {kind: QuotaPolicy, version: v1alpha1, name: quotapolicies.quorate.dev, displayName: Quota policy, description: Limits for the clients of a cluster}
    - {kind: QuotaOverride, version: v1alpha1, name: quotaoverrides.quorate.dev, displayName: Quota override, description: Other limits for some clients of a policy}
    - {kind: QuotaBinding, version: v1alpha1, name: quotabindings.quorate.dev, displayName: Quota binding, description: Applies policies to HTTPRoutes}
