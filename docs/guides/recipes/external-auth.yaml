# An HTTPRoute that calls the binding of binding.yaml through Gateway API's experimental filter ExternalAuth.
# Not run: it follows the types of Gateway API 1.6. Change the Gateway, the backend, the cluster's Service, and the origin.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web}
spec:
  parentRefs: [{name: public}]
  rules:
  - backendRefs: [{name: web, port: 8000}]
    filters:
    # Comes first, so that the gateway answers preflights without counting them, and scripts can read a denial.
    - type: CORS
      cors:
        allowOrigins: ["https://app.example.com"]
        allowMethods: [GET, HEAD, POST, PUT, PATCH, DELETE]
        allowHeaders: [Authorization, Content-Type, X-Client-Id]
        exposeHeaders: [Retry-After, RateLimit, RateLimit-Policy, X-RateLimit-Decision, X-Should-Retry]
    - type: ExternalAuth
      externalAuth:
        protocol: HTTP
        backendRef: {name: edge, port: 8080}
        http:
          path: /v1/bindings/default/web/authorize
          allowedHeaders: [X-Client-Id]
          # Without a list, all headers of Quorate's response are copied to the request.
          allowedResponseHeaders: [RateLimit]
