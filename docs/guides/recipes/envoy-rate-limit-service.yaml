# Envoy calls Quorate's nodes over gRPC before each request. Start it with: envoy -c envoy-rate-limit-service.yaml
# Change the addresses: where Envoy listens, the backend, and the nodes' GRPC_PORTs.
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
                  expose_headers: retry-after,ratelimit,ratelimit-policy,x-ratelimit-decision,x-should-retry,x-ratelimit-limit,x-ratelimit-remaining,x-ratelimit-reset
                  forward_not_matching_preflights: false
              response_headers_to_add: [{header: {key: vary, value: origin}}]
              routes:
              - match: {prefix: /}
                route:
                  cluster: backend
                  rate_limits:
                  - actions:
                    - request_headers: {header_name: x-client-id, descriptor_key: client_id}
                    # For policies with a path template:
                    # - request_headers: {header_name: ":path", descriptor_key: path}
          http_filters:
          # Answers preflights, which are not counted and so must not reach the backend. Lets scripts read a denial.
          - name: envoy.filters.http.cors
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors
          - name: envoy.filters.http.ratelimit
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
              domain: edge
              # A node waits at most 3 s for a leader. Envoy must wait longer, or it gives up before the answer arrives.
              timeout: 4s
              failure_mode_deny: true
              enable_x_ratelimit_headers: DRAFT_VERSION_03
              rate_limit_service:
                transport_api_version: V3
                grpc_service:
                  envoy_grpc: {cluster_name: quorate}
                  retry_policy:
                    retry_on: connect-failure,refused-stream,reset,unavailable
                    num_retries: 3
                    # Envoy also ends each try after max_interval, so keep it above the timeout.
                    retry_back_off: {base_interval: 0.025s, max_interval: 60s}
                    host_selection_retry_max_attempts: 5
                    retry_host_predicate:
                    - name: envoy.retry_host_predicates.previous_hosts
                      typed_config: {"@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate}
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
      thresholds: [{max_pending_requests: 20000, max_requests: 20000, max_retries: 20000}]
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        # A node limits the calls on one connection. With this, Envoy opens another one in time.
        explicit_http_config: {http2_protocol_options: {max_concurrent_streams: 200}}
    health_checks:
    - {timeout: 1s, interval: 1s, no_traffic_interval: 1s, unhealthy_threshold: 2, healthy_threshold: 1, grpc_health_check: {}}
    load_assignment:
      cluster_name: quorate
      endpoints:
      - lb_endpoints:
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 20201}}}
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 20202}}}
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 20203}}}
