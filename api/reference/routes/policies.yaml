tag:
  name: policies
  x-title: Policies
  x-summary: Quota policies
  description: |
    These routes read and write [QuotaPolicies](../policies.md). Reads return the state that **this node** has applied, and never
    wait for a leader. Writes go to the admin port, and their responses may have [warnings](../http.md#warnings).

paths:
  /v1/policies:
    get:
      operationId: listPolicies
      summary: Lists all policies, sorted by name.
      servers: &both
      - {url: 'http://127.0.0.1:20001', description: Data port}
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &read [{token: [read]}, {}]
      responses:
        '200':
          description: The policies, each with its owner and the revision at which it last changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PolicyList'}

  /v1/policies/{namespace}/{name}:
    parameters:
    - $ref: '#/components/parameters/Namespace'
    - $ref: '#/components/parameters/Name'
    get:
      operationId: getPolicy
      summary: Returns one policy.
      servers: *both
      security: *read
      description: |
        ```console
        $ curl 127.0.0.1:20001/v1/policies/quorate/default
        {"apiVersion":"quorate.dev/v1alpha1","kind":"QuotaPolicy","metadata":{"name":"default","namespace":"quorate"},"spec":{"domain":"default","countBy":["client_id"],"limits":[{"name":"default","algorithm":"FixedWindow","limit":10,"window":"1m"}],"enforcement":"Enforce","onUnavailable":"Deny"},"revision":1,"owner":"builtin"}
        ```
      responses:
        '200':
          description: The policy.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PolicyView'}
        '400': {$ref: '#/components/responses/InvalidPath'}
        '404':
          description: There is no such policy.
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
    put:
      operationId: putPolicy
      summary: Creates or replaces one policy of the owner `api`.
      servers: &admin
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &policy [{token: [policy]}, {}]
      description: |
        The body is a QuotaPolicy of at most 1 MiB, as YAML, or as JSON if `Content-Type` says so. Its namespace and name must
        match the path. With curl, use `--data-binary`: `-d` removes line breaks, which YAML needs.

        ```console
        $ curl -X PUT --data-binary @acme.yaml 127.0.0.1:20101/v1/policies/shop/acme
        {"revision":3}
        ```
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QuotaPolicy'}
          application/yaml:
            schema: {$ref: '#/components/schemas/QuotaPolicy'}
      responses:
        '200':
          description: No node applies the old policy any more. An unchanged policy does not increase the revision.
          content: &written
            application/json:
              schema: {$ref: '#/components/schemas/Written'}
        '400':
          description: The policy is invalid or longer than 1 MiB, or its name differs from the path. `faults` lists the errors by field.
          content: *error
        '409':
          description: >-
            The policy belongs to another owner (`other_owner`), or there would be more than 16,384 policies (`too_many`). Nothing
            was changed.
          content: *error
        '413': &too-large
          description: >-
            The body is longer than 16 MiB, or all policies together would exceed [32 MiB](../policies.md#size-limits). The error
            gives the maximum.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}
    delete:
      operationId: deletePolicy
      summary: Deletes a policy of the owner `api`.
      servers: *admin
      security: *policy
      description: |
        Its counters are deleted too, unless it has [`keepUseFor`](../policies.md#deleted-policies) or `accounts`.

        **If you delete the built-in policy `quorate/default`, clients that match no other policy are no longer limited.** To
        change their limit, `PUT` a policy of this name instead. If you use the [bucket API](../bucket.md), the same holds for its
        built-in policy, `quorate/bucket`.
      responses:
        '200':
          description: The policy was deleted, or did not exist.
          content: *written
        '400': {$ref: '#/components/responses/InvalidPath'}
        '409':
          description: The policy belongs to another owner. Nothing was changed.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

  /v1/policies:apply:
    post:
      operationId: applyPolicies
      summary: Atomically replaces all policies of one owner with the given set.
      servers: *admin
      security: *policy
      description: |
        A policy's [owner](../policies.md#owners) is the method that created it, such as this API or the operator. The body lists
        all policies that one owner should have. The cluster deletes that owner's other policies, unless the body has
        `"prune":false`. So this call deletes all policies of the default owner, `api`:

        ```console
        $ curl 127.0.0.1:20101/v1/policies:apply -d '{"policies":[]}'
        {"revision":6}
        ```

        `ratelimiter apply -f PATH` makes this call with the policies of a file or directory.

        All policies in the body take effect together, at one revision, even in a set of the
        [maximum size](../policies.md#size-limits). The whole call fails, and nothing changes, if any object is invalid, any
        policy belongs to another owner, or any override or binding would be rejected. A large set is sent to the leader in
        chunks, which may add one second per MiB.

        ### Overrides and bindings in a set

        The body of `policies:apply` (the *set*) may also contain QuotaOverrides, in `policies` or in a separate list `overrides`.
        They take effect together with the policies. The same owner's other overrides are deleted, unless the set has
        `"prune":false`.

        A set without overrides leaves the owner's overrides unchanged, unless it has `"overrides":[]`. Likewise, a set with only
        overrides leaves the policies unchanged, unless it has `"policies":[]`.

        A set may contain QuotaBindings too, in `policies` or in a separate list `bindings`. They replace the owner's bindings by
        the same rules as for overrides. In one call, you can remove a route from one binding and add it to another.

        The cluster decides no requests while it applies a set, and the pause grows with the number of changed overrides. So
        import many overrides with [`POST /v1/overrides:batch`](overrides.md#post-v1overridesbatch) instead.

        The cluster avoids the pause, by writing a set in small chunks, only if all of these hold:

        * The set changes only overrides, and more than 1000 of them.
        * Each changed override matches a different value of the same key, such as one override per `client_id`. The order of the
          writes then cannot matter.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/PolicySet'}
      responses:
        '200':
          description: The set is enforced from this revision on.
          content: *written
        '400':
          description: An object is invalid. `faults` lists the errors by field, with paths such as `policies[0].spec.limits[0].window`.
          content: *error
        '409':
          description: >-
            An object belongs to another owner (`other_owner`), would exceed a [size limit](../policies.md#size-limits) or has the
            route of another binding (`route_taken`). Or `clusterId` names another cluster (`other_cluster`).
          content: *error
        '413': *too-large
        '503': {$ref: '#/components/responses/OutcomeUnknown'}
