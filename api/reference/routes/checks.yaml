tag:
  name: check
  x-title: Checks and reports
  x-summary: Domains, descriptors, hits and costs
  description: |
    A check asks whether a request may pass, and charges it if so. A report charges what was already spent. If you know the
    cost only afterwards but need a hard limit, use a [reservation](reservations.md).

paths:
  /v1/check:
    post:
      operationId: check
      summary: Charges any number of hits and costs, for any domain and descriptors.
      security: &decide [{token: [decide]}, {}]
      description: |
        ```console
        $ curl 127.0.0.1:20001/v1/check -d '{"descriptors":[[{"key":"client_id","value":"bob"}]]}'
        {"admitted":true,"limits":[{"policy":"quorate/default","name":"default","limit":10,"remaining":9,"resetSeconds":60}],"revision":1}
        ```

        If the client is exempt from a policy, `limits` omits that policy. If no policy matches, the request is admitted,
        `limits` is empty, and the response has `"unmatched":true`.

        A denial has status 429. Here 20 hits can never fit into a limit of 10, so there is no `Retry-After`:

        ```console
        $ curl -i 127.0.0.1:20001/v1/check -d '{"descriptors":[[{"key":"client_id","value":"bob"}]],"hits":20}'
        HTTP/1.1 429 Too Many Requests
        x-ratelimit-decision: deny
        ratelimit-policy: "quorate/default/default";q=10;w=60
        ratelimit: "quorate/default/default";r=9
        quorate-role: leader

        {"admitted":false,"limits":[{"policy":"quorate/default","name":"default","limit":10,"remaining":9,"resetSeconds":60}],"deniedBy":{"policy":"quorate/default","name":"default"},"revision":1}
        ```

        ### Waiting

        With `"wait":"30s"`, a single check waits for quota instead of being denied. Each node serves its waiting checks in order.
        They share their queue and [its rules](reservations.md#waiting-for-quota) with waiting reservations (`POST /v1/holds`).
        Unlike a reservation, a check never waits for a limit on concurrent requests.

        When a node shuts down, its waiting requests get 503 `not_ready`, even if their policies fail open. Send these requests
        again to another node.

        If the cluster stops deciding while a check waits, that check does not fail open as long as it is over its limit. It gets
        429, or 503 `denial_unconfirmed` if it may have been charged.

        A retry with the same `id` may have another `wait`. `0s` is the same as no `wait`.

        ### Refunds

        To give used hits back to a client, send a check with negative `hits`. A node that has just denied the client may keep
        denying it for up to 80 ms after the refund.

        If you also [reserve hits](reservations.md) in advance, a refund does not return the hits that are still reserved. An open
        reservation from the previous window can reduce the refund by its hits too, but only if it was made in that window's last
        3 %. For a one-minute window, that is about the last 2 s.

        ### Batch requests

        To send up to 1000 checks in one request, list them in `checks`. They cannot have `id`, `partial` or `wait`. The header
        `Idempotency-Key` is ignored. The checks are decided separately and in order, and the results have the same order.

        ```console
        $ curl 127.0.0.1:20001/v1/check -d '{"checks":[{"descriptors":[[{"key":"client_id","value":"carol"}]]},{"domain":"nobody","descriptors":[[{"key":"client_id","value":"carol"}]]}]}'
        {"results":[{"admitted":true,"limits":[{"policy":"quorate/default","name":"default","limit":10,"remaining":9,"resetSeconds":60}],"revision":1},{"admitted":true,"limits":[],"unmatched":true,"revision":1}]}
        ```

        The status is 200 even if checks are denied, and there are no rate limit headers. The result of a check without a
        decision is an error; the other checks are not affected. If one check is malformed or forbidden, the whole batch is
        rejected and nothing is charged.

        Other requests may be decided between the checks of a batch. A batch with more than about 1,700 counters takes up to 8
        round trips to the leader. Some checks may also be delayed if policies change at that moment. With
        [`consistency: Leased`](../policies.md#consistency), a check may have to wait for quota that other nodes took in advance.

        ### Combined checks

        To send up to 1000 unrelated checks in one HTTP request, list their bodies in `requests`. All client libraries do that for
        concurrent checks. The checks may have `id` or `partial`, but not `wait`.

        Each check gets the status, headers and body that it would get alone, so an invalid or forbidden check does not affect the
        others. The responses have the order of the requests, but the checks are decided in any order.

        ```console
        $ curl 127.0.0.1:20001/v1/check -d '{"requests":[{"descriptors":[[{"key":"client_id","value":"dan"}]],"id":"a1"}]}'
        {"responses":[{"status":200,"headers":{"x-ratelimit-decision":"admit","ratelimit-policy":"\"quorate/default/default\";q=10;w=60","ratelimit":"\"quorate/default/default\";r=9;t=60"},"body":{"admitted":true,"limits":[{"policy":"quorate/default","name":"default","limit":10,"remaining":9,"resetSeconds":60}],"revision":1}}]}
        ```

        All checks share one round trip to the leader. A check that would keep the others waiting gets `{"resend":true}` instead
        of a response: nothing was charged, so send it in a request of its own. That happens to a check that

        * arrives just as policies or overrides change or a calendar period ends;
        * needs quota that other nodes took in advance, with [`consistency: Leased`](../policies.md#consistency);
        * uses more than about 400 counters, or comes after checks that together use about 13,000 counters;
        * arrives while the node cannot decide it yet, or the leader's disk is full;
        * would fail closed because the leader does not answer, while another check of the request fails open.

        If the combined request as a whole gets a 4xx status, none of its checks was charged. A combined request with the header
        `Idempotency-Key` gets 400, so give each check its own `id` instead.
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
      - $ref: '#/components/parameters/Nonce'
      - name: Quorate-Timeout
        in: header
        description: How long the node waits for a decision, such as `500ms`. It waits at least 50 ms and at most 3 s.
        schema: {type: string}
      - name: Quorate-Probe
        in: header
        description: >-
          With `true`, the node ignores the body, and answers 200 if the cluster can decide requests, or else 503. It charges and
          counts nothing. Client libraries find the end of an outage this way.
        schema: {type: string}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
              - $ref: '#/components/schemas/Check'
              - $ref: '#/components/schemas/Batch'
              - $ref: '#/components/schemas/Combined'
            examples:
              one:
                value: {descriptors: [[{key: client_id, value: a}]], hits: 1}
              batch:
                value: {checks: [{descriptors: [[{key: client_id, value: a}]]}]}
              combined:
                value: {requests: [{descriptors: [[{key: client_id, value: a}]]}]}
      responses:
        '200':
          description: Admitted; or the results of a batch or of combined checks.
          headers: &admitted-headers
            RateLimit-Policy: {$ref: '#/components/headers/RateLimitPolicy'}
            RateLimit: {$ref: '#/components/headers/RateLimit'}
            Quorate-Role: {$ref: '#/components/headers/Role'}
            Quorate-Nonce: {$ref: '#/components/headers/Nonce'}
            X-RateLimit-Decision: {$ref: '#/components/headers/Decision'}
          content:
            application/json:
              schema:
                oneOf:
                - $ref: '#/components/schemas/CheckAnswer'
                - $ref: '#/components/schemas/BatchAnswer'
                - $ref: '#/components/schemas/CombinedAnswer'
        '400': &invalid
          description: The body is invalid. Nothing was charged.
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '408':
          description: >-
            The body was too slow, or the client [half-closed its connection](../http.md#requests) while the check waited.
          content: *error
        '409':
          description: The `id` was used for a different request (`id_reused`), or the nonce is not valid (`stale_nonce`). Nothing was charged.
          content: *error
        '413':
          description: The body is longer than 3,968,000 bytes (256 KiB with `wait`), or the request touches [too many counters](../size-limits.md#requests).
          content: *error
        '429':
          description: Denied. Nothing was charged.
          headers:
            RateLimit-Policy: {$ref: '#/components/headers/RateLimitPolicy'}
            RateLimit: {$ref: '#/components/headers/RateLimit'}
            Retry-After: {$ref: '#/components/headers/RetryAfter'}
            Quorate-Role: {$ref: '#/components/headers/Role'}
            Quorate-Nonce: {$ref: '#/components/headers/Nonce'}
            X-RateLimit-Decision: {$ref: '#/components/headers/Decision'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/CheckAnswer'}
        '503':
          description: >-
            [No decision in time](../http.md#timeouts-and-unavailability), and the request may have been charged. Or the
            [memory for idempotency keys](../size-limits.md#stored-state) is full (`memory_full`). With `wait`, also if the node
            is stopping (`not_ready`), or a member needs an upgrade (`older_members`).
          content: *error

  /v1/report:
    post:
      operationId: report
      summary: Charges hits and costs that were already spent.
      security: *decide
      description: |
        [No limit denies a report](../accounts.md#reports). A report can reuse the `id` of the check before it, and is not
        mistaken for a retry of that check. [Reserve costs](../../guides/reservations.md#check-first-and-report-later) has an
        example.
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
      - $ref: '#/components/parameters/Nonce'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Report'}
            example: {descriptors: [[{key: client_id, value: a}]], costs: {tokens: 1730}, id: call-81}
      responses:
        '200':
          description: >-
            Every matching limit was charged in full, now or by an earlier copy. If no limit counted the report, `recorded` is
            `false`.
          headers: *admitted-headers
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ReportAnswer'}
        '400': *invalid
        '409':
          description: >-
            The `id` was used for a different report in the last 60 seconds (`id_reused`), or the nonce is not valid
            (`stale_nonce`). Nothing was charged.
          content: *error
        '422':
          description: >-
            The report's `time` is too long ago. The cluster has [forgotten](../accounts.md#late-usage) the ids
            (`report_too_old`, only for a report with an `id`) or the plans (`plan_forgotten`) of that time. Nothing was
            charged. Do not send it again.
          content: *error
        '503':
          description: The report was not recorded, or that is unknown, even if the policies fail open. Retry with the same `id`.
          content: *error

  /v1/reset:
    post:
      operationId: reset
      summary: Deletes a client's hits and blocks in one policy.
      servers:
      - {url: 'http://127.0.0.1:20001', description: Data port}
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: [{token: [reset]}, {token: [policy]}, {}]
      description: |
        ```console
        $ curl 127.0.0.1:20001/v1/reset -d '{"descriptors":[[{"key":"client_id","value":"bob"}]],"policy":"quorate/default"}'
        {"reset":[{"policy":"quorate/default","name":"default"}],"skipped":[]}
        ```

        Use this route to clear a user's [failed logins](../../recipes/failed-logins.md) after a successful one, or to
        [unblock a client](../../recipes/unblock.md). Only the policy that you name is reset, because other matching policies may
        have counters that many users share.

        | port | role | resets | in the audit log |
        |---|---|---|---|
        | data | `reset` | policies with `blockFor`; with [`RATE_RESET=true`](../settings.md#rate_reset), any policy | no |
        | admin | `policy` | any policy | yes, with the client's name |

        The response is sent 100 ms after the reset, when all nodes have stopped denying the client.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Reset'}
            example: {domain: login, descriptors: [[{key: user, value: bob}]], policy: default/logins}
      responses:
        '200':
          description: The policy was reset for this client. An unknown client is not an error.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ResetAnswer'}
        '400':
          description: The body is invalid. If `policy` is missing or does not match, the error names up to 20 policies that match.
          content: *error
        '404':
          description: This is the data port, the policy has no `blockFor`, and the node has `RATE_RESET=false`, as on Kubernetes.
          content: *error
        '503':
          description: The reset may or may not have happened, even if the policy fails open. Send it again.
          content: *error
