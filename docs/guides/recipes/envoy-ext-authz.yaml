# Envoy calls Quorate's nodes over HTTP before each request. Start it with: envoy -c envoy-ext-authz.yaml
# Change the addresses: where Envoy listens, the backend, and the nodes' SERVER_PORTs.
static_resources:
  listeners:
  - name: public
    address: {socket_address: {address: 0.0.0.0, port_value: 10000}}
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: public
          route_config:
            virtual_hosts:
            - name: all
              domains: ["*"]
              typed_per_filter_config:
                envoy.filters.http.cors:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.CorsPolicy
                  # Change this to the origins whose scripts may call the backend.
                  allow_origin_string_match: [{exact: "https://app.example.com"}]
                  allow_methods: "*"
                  allow_headers: "*"
                  expose_headers: retry-after,ratelimit,ratelimit-policy,x-ratelimit-decision,x-should-retry
                  forward_not_matching_preflights: false
              response_headers_to_add: [{header: {key: vary, value: origin}}]
              routes:
              - match: {prefix: /}
                route: {cluster: backend}
          http_filters:
          # Answers preflights, which are not counted and so must not reach the backend. Lets scripts read a denial.
          - name: envoy.filters.http.cors
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors
          - name: envoy.filters.http.ext_authz
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              transport_api_version: V3
              failure_mode_allow: false
              status_on_error: {code: ServiceUnavailable}
              allowed_headers:
                patterns: [{exact: x-client-id}]
              http_service:
                server_uri: {uri: http://quorate, cluster: quorate, timeout: 2.5s}
                # Envoy appends the client's path and query. Behind uri= they cannot change the other parameters.
                path_prefix: /v1/authorize?domain=edge&uri=
                retry_policy:
                  retry_on: connect-failure,reset,gateway-error
                  num_retries: 3
                  # Envoy also ends each try after max_interval, so keep it above the timeout.
                  retry_back_off: {base_interval: 0.025s, max_interval: 60s}
                  host_selection_retry_max_attempts: 5
                  retry_host_predicate:
                  - name: envoy.retry_host_predicates.previous_hosts
                    typed_config: {"@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate}
                authorization_response:
                  allowed_client_headers:
                    patterns: [{prefix: ratelimit}, {exact: x-ratelimit-decision}, {exact: retry-after}, {exact: x-should-retry}, {exact: content-type}]
                  allowed_client_headers_on_success:
                    patterns: [{prefix: ratelimit}, {exact: x-ratelimit-decision}]
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
  - name: backend
    type: STRICT_DNS
    # The requests that have waited for a new leader arrive together.
    circuit_breakers:
      thresholds: [{max_pending_requests: 20000, max_requests: 20000}]
    load_assignment:
      cluster_name: backend
      endpoints:
      - lb_endpoints:
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 8000}}}
  - name: quorate
    type: STRICT_DNS
    connect_timeout: 0.5s
    # All requests wait while the nodes elect a leader. By default Envoy lets only 1024 wait, and repeats only 3 at a time.
    circuit_breakers:
      thresholds: [{max_connections: 20000, max_pending_requests: 20000, max_requests: 20000, max_retries: 20000}]
    health_checks:
    - {timeout: 1s, interval: 1s, no_traffic_interval: 1s, unhealthy_threshold: 2, healthy_threshold: 1, http_health_check: {path: /ready}}
    load_assignment:
      cluster_name: quorate
      endpoints:
      - lb_endpoints:
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 20001}}}
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 20002}}}
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 20003}}}
