tag:
  name: gateways
  x-title: Gateway authorization
  x-summary: External authorization for nginx, Traefik and Envoy
  description: |
    These are the routes for external authorization (forward auth): a gateway calls one before it forwards a request, and acts
    on the status code. Each call charges one hit. See the guides for [nginx](../../guides/nginx-and-traefik.md),
    [Traefik](../../guides/nginx-and-traefik.md#traefik) and [Envoy](../../guides/envoy.md#ext_authz-over-http).

    Both routes accept any method and any path suffix, because gateways pass on the method and path of the original request. They
    ignore the body.

    A gateway's clients cannot inject query parameters such as `domain`; only the gateway's configuration sets them. If the path
    has a suffix (`/v1/authorize/…`), the node ignores the query string, because the gateway copied it from the client's request.
    If the gateway passes the client's path and query in the parameter `uri`, nothing after `uri=` is parsed as a parameter.

paths:
  /v1/authorize:
    get:
      operationId: authorize
      summary: Decides whether a gateway may forward a request.
      security: &gateway [{gatewayToken: [decide]}, {}]
      x-any-method: true
      x-path-suffix: true
      description: |
        ```console
        $ curl -i -H 'X-Client-Id: alice' 127.0.0.1:20001/v1/authorize
        HTTP/1.1 429 Too Many Requests
        content-type: application/problem+json
        x-ratelimit-decision: deny
        ratelimit-policy: "quorate/default/default";q=10;w=60
        ratelimit: "quorate/default/default";r=0;t=60
        retry-after: 60

        {"title":"The quota is used up","type":"https://iana.org/assignments/http-problem-types#quota-exceeded","violated-policies":["quorate/default/default"]}
        ```

        | `X-RateLimit-Decision` | status | when |
        |---|---|---|
        | `admit` | 200 | admitted |
        | `deny` | `deny_status` | denied; nothing was charged |
        | `refused` | `deny_status` | the request cannot be counted: a header is longer than 256 bytes, is repeated or is not UTF-8. Or a path has more than 8 KiB, and a `template` of the domain reads it |
        | `unavailable` | `deny_status` | no decision in time, and the policies [fail closed](../policies.md#fail-open-or-fail-closed) or none matches. The request may have been charged |
        | `allow-unavailable` | 200 | no decision in time, and the policies fail open. The request may have been charged |
        | `unavailable` | 503 | this node has not joined a cluster yet |

        ### Descriptors from headers and path

        The node builds one descriptor from the request's headers and path, as configured by
        [`AUTHORIZE_DESCRIPTORS`](../settings.md#authorize_descriptors). The default is `client_id=header:X-Client-Id`. On
        Kubernetes the setting is `spec.authorize.descriptors`. In `KEY=SOURCE`, the source is one of these:

        | source | value |
        |---|---|
        | `header:NAME` | the value of that header. A missing header counts as an empty value, so **omitting it does not bypass the limit**: all clients without it share one counter |
        | `header:NAME:-N` | entry N from the right of a list such as `X-Forwarded-For`, over all lines of the header: `-1` is the last. A shorter list gives its first entry. Of `Forwarded`, it takes the parameter `for`. On Kubernetes, set `fromRight: N` next to `header` |
        | `uri` | the path without its query, as the gateway sent it: in the path suffix, the parameter `uri`, or the header `X-Forwarded-Uri`. It can be longer than 256 bytes |

        With `AUTHORIZE_DESCRIPTORS=client_id=header:X-Client-Id,path=uri`, a policy can match a prefix of `path` and count by
        `client_id`. But a client can evade a prefix by spelling the path differently (`//a` or `/%61` for `/a`), so match paths
        with a [`template`](../policies.md#path-templates), which treats these spellings alike.

        Do not count by values that the client can choose. Let the component that authenticates the client set `X-Client-Id`.

        To count by IP address, choose an entry of `X-Forwarded-For` from the right, as in `ip=header:X-Forwarded-For:-1`. Each
        proxy appends the address of its peer, so the client can forge only the entries on the left. Also list the key `ip` in the
        policy's [`addresses`](../policies.md#ip-addresses), which counts it by subnet. The guides for
        [Envoy](../../guides/envoy.md#count-by-address-behind-a-load-balancer) and
        [nginx and Traefik](../../guides/nginx-and-traefik.md#count-by-address-behind-a-load-balancer) say which position to use.

        If you read `X-Forwarded-For` without a position, the node counts the whole list of addresses as one string, and logs a
        warning. It refuses a request in which the header has several lines.

        The node URL-decodes queries, but not headers. So the header value `ann+a@x.org` names the same client as
        `client_id=ann%2Ba@x.org` in the query of [`/rate/increment`](rate.md#post-rateincrement).
      parameters:
      - name: domain
        in: query
        description: The domain of the policies.
        schema: {type: string, default: default}
      - $ref: '#/components/parameters/GatewayDenyStatus'
      - name: timeout
        in: query
        description: How long a decision may take, at most `3s`.
        schema: {type: string, default: 2s}
      - $ref: '#/components/parameters/GatewayUri'
      responses: &responses
        '200':
          description: The request may pass. There is no body.
          headers:
            RateLimit-Policy: {$ref: '#/components/headers/RateLimitPolicy'}
            RateLimit: {$ref: '#/components/headers/RateLimit'}
            X-RateLimit-Decision: {$ref: '#/components/headers/Decision'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403':
          description: The request may not pass, with `deny_status=403`.
          headers: &denied-headers
            RateLimit-Policy: {$ref: '#/components/headers/RateLimitPolicy'}
            RateLimit: {$ref: '#/components/headers/RateLimit'}
            Retry-After: {$ref: '#/components/headers/RetryAfter'}
            X-RateLimit-Decision: {$ref: '#/components/headers/Decision'}
          content: &denied
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '429':
          description: The request may not pass. The body is an error if the request is `refused`, and otherwise a problem.
          headers: *denied-headers
          content: *denied
        '500':
          description: >-
            The node requires tokens, and [`X-Quorate-Token`](../../guides/security-gateways.md) has no token with the role
            `decide` for the domain.
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '503':
          description: This node has not joined a cluster yet. The gateway's own failure mode applies.
          content: *error

  /v1/bindings/{namespace}/{name}/authorize:
    parameters:
    - $ref: '#/components/parameters/Namespace'
    - $ref: '#/components/parameters/Name'
    get:
      operationId: authorizeByBinding
      summary: Decides whether a gateway may forward a request, with the domain, keys and timeout of a binding.
      security: *gateway
      x-any-method: true
      x-path-suffix: true
      description: |
        The parameters `domain` and `timeout` get 400, because the [binding](../bindings.md) sets them.

        | the binding | response |
        |---|---|
        | has only keys from `Header`, `HeaderDigest`, `Path` and `Constant`, and only `Constant` costs | as for [`/v1/authorize`](#get-v1authorize) |
        | has other keys or costs | `deny_status` and `X-RateLimit-Decision: refused`. These need Envoy's external processing |
        | was deleted within the last day | 200; nothing is counted |
        | does not exist | `deny_status` and `X-RateLimit-Decision: refused` |

        A new QuotaBinding may not have reached every node yet. So before a node refuses a request for an unknown binding, it
        checks with the leader that it has missed no change. If that takes more than 2 seconds, the response has
        `X-RateLimit-Decision: unavailable`.
      parameters:
      - $ref: '#/components/parameters/GatewayDenyStatus'
      - $ref: '#/components/parameters/GatewayUri'
      responses: *responses

components:
  parameters:
    GatewayDenyStatus:
      name: deny_status
      in: query
      description: The HTTP status if the request may not pass.
      schema: {type: string, enum: ['403', '429'], default: '429'}
    GatewayUri:
      name: uri
      in: query
      description: The path and query of the original request, not encoded. It is **everything after `uri=`**, so it must come last.
      schema: {type: string}
