# What the groups of routes share. Each other file in this directory describes one group, and becomes the page of its name in
# docs/reference/routes. `make generate` writes those pages and node/server/src/http/openapi.json.
info:
  title: Quorate
  version: '1'
  description: |
    A distributed rate limiter. Any node answers any request, and one quota holds across all nodes.

    The data port (`SERVER_PORT`) serves decisions and status. The admin port (`ADMIN_PORT`) changes policies, accounts and
    members. The health port (`HEALTH_PORT`) serves probes and metrics. Operations on other ports than the data port list them
    under `servers`. A wrong path or method returns 404. Unknown fields in a body are rejected by name.
  license: {name: Apache-2.0, identifier: Apache-2.0}

servers:
- {url: 'http://127.0.0.1:20001', description: Data port}

# An operation gets these statuses unless it describes them itself.
x-shared-responses:
  always:
    '401':
      description: The token is missing or unknown, or the certificate of the connection is no longer valid.
      content: &error
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    '413':
      description: The body is too long, or the request touches too many counters. Nothing was charged or changed.
      content: *error
    '431':
      description: The request has too many headers, or they are too long.
    '500':
      description: The node has a bug. Its log has the details.
      content: *error
    '503':
      description: The port has reached its limit of connections, or of memory for requests or responses.
      content: *error
  withSecurity:
    '403':
      description: The client lacks the role or may not use the domain, or a web page has sent a change.
      content: *error
  withRequestBody:
    '400':
      description: The body is invalid. The error names the field.
      content: *error
    '408':
      description: The body did not arrive within 10 seconds.
      content: *error

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A token from `TOKENS_FILE`, if the port requires tokens. A client certificate can take its place.
    gatewayToken:
      type: apiKey
      in: header
      name: X-Quorate-Token
      description: The token of a gateway, which forwards the `Authorization` header of its own clients.

  parameters:
    Namespace:
      name: namespace
      in: path
      required: true
      description: The namespace.
      schema: {type: string}
    Name:
      name: name
      in: path
      required: true
      description: The name within that namespace.
      schema: {type: string}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: The [idempotency key](../http.md#idempotency-keys), if the body has no `id`.
      schema: {type: string}
    Nonce:
      name: Quorate-Nonce
      in: header
      description: A [nonce](../http.md#delayed-requests), so that a delayed copy of a request with an `id` is not charged again. 0 asks for one. A retry adds `;retry`.
      schema: {type: string, pattern: '^[0-9]+(; ?retry)?$'}

  headers:
    Nonce:
      description: A later nonce than that of the request.
      schema: {type: integer, minimum: 1}
    RateLimitPolicy:
      description: The limits that apply, as in draft-ietf-httpapi-ratelimit-headers-10.
      schema:
        type: string
        examples: ['"shop/search/burst";q=10;w=1;quorate-burst=20']
    RateLimit:
      description: The state of each limit. `r` hits remain, and more are available in `t` seconds.
      schema:
        type: string
        examples: ['"shop/search/burst";r=19;t=1']
    RetryAfter:
      description: Seconds until the same request would be admitted, rounded up. Absent if it never would be.
      schema: {type: integer, minimum: 1}
    Role:
      description: Whether this node is the leader. Sending to the leader saves a round trip.
      schema: {type: string, enum: [leader, follower]}
    Decision:
      description: >-
        The decision, for gateways that cannot read bodies. `unavailable`: there was none in time. `allow-unavailable`: there
        was none in time, and the policies fail open. `refused`: the request cannot be counted and may not pass.
      schema: {type: string, enum: [admit, deny, unavailable, allow-unavailable, refused]}

  responses:
    Invalid:
      description: The request is invalid. The error names the parameter or field.
      content: *error
    InvalidPath:
      description: The path is not percent-encoded UTF-8.
      content: *error
    ReadTimedOut:
      description: The read timed out, for example because the cluster has no leader.
      content: *error
    OutcomeUnknown:
      description: The request may have taken effect, unless its [`code`](../errors.md#codes) rules that out. Send it again.
      content: *error
