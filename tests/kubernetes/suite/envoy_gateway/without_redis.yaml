# A gateway with a global limit of 20 requests for each user. The test cluster has no load balancers and no image of a
# web server, so the gateway has a ClusterIP, and the metrics of Envoy Gateway itself are its backend.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: envoy}
spec:
  controllerName: gateway.envoyproxy.io/gatewayclass-controller
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: shop, namespace: envoy-gateway-system}
spec:
  shutdown: {drainTimeout: 2s, minDrainDuration: 1s}
  provider:
    type: Kubernetes
    kubernetes:
      envoyService: {name: shop, type: ClusterIP}
      envoyDeployment:
        container: {image: "localhost/envoy:1"}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: shop, namespace: envoy-gateway-system}
spec:
  gatewayClassName: envoy
  infrastructure:
    parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: shop}
  listeners:
  - {name: http, protocol: HTTP, port: 8080}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: envoy-gateway-system}
spec:
  parentRefs: [{name: shop}]
  rules:
  - backendRefs: [{name: envoy-gateway, port: 19001}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: shop, namespace: envoy-gateway-system}
spec:
  targetRefs:
  - {group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}
  rateLimit:
    global:
      rules:
      - clientSelectors:
        - headers: [{name: x-user, type: Distinct}]
        # The longest window, so that none ends during the scenario.
        limit: {requests: 20, unit: Year}
