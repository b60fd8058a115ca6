tag:
  name: overrides
  x-title: Overrides
  x-summary: The limits of single clients
  description: |
    These routes read and write QuotaOverrides, which give single clients other limits than their policy has. Overrides that you
    write inside a policy are listed with that [policy](policies.md) instead.

    Reads return the state that **this node** has applied, and never wait for a leader. Overrides have their own `revision`,
    separate from the policy revision.

    An override's [owner](../policies.md#owners) is the method that created it, which for these routes is `direct` by default.
    `policies:apply` and policy files never replace or delete a `direct` override, so a billing system can write overrides for a
    policy that is managed in Git.

paths:
  /v1/overrides:
    get:
      operationId: listOverrides
      summary: Lists one page of overrides, sorted by namespace and name.
      servers: &both
      - {url: 'http://127.0.0.1:20001', description: Data port}
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &read [{token: [read]}, {}]
      description: |
        ```console
        $ curl '127.0.0.1:20001/v1/overrides?policy=shop/search&limit=1'
        {"revision":2,"overrides":[{"apiVersion":"quorate.dev/v1alpha1","kind":"QuotaOverride","metadata":{"name":"acme","namespace":"shop"},"spec":{"policyRef":{"name":"search"},"match":[{"key":"client_id","exact":"acme"}],"limits":[{"name":"daily","limit":1000000}]},"revision":1,"owner":"direct","status":{"state":"Enforced"}}],"next":"shop/acme"}
        ```
      parameters:
      - name: policy
        in: query
        description: Only those of this policy, as in `shop/search`.
        schema: {type: string}
      - name: namespace
        in: query
        description: Only those of this namespace.
        schema: {type: string}
      - name: owner
        in: query
        description: Only those of this owner.
        schema: {$ref: '#/components/schemas/OverrideOwner'}
      - name: entries
        in: query
        description: Only those that match a descriptor with these entries, including expired ones. Do not send `entries` itself, but up to 16 parameters `key.KEY`, as in `key.team=search`. A page may then be empty and still have `next`.
        style: form
        explode: true
        schema:
          type: object
          propertyNames: {pattern: '^key\.'}
          additionalProperties: {type: string}
      - name: after
        in: query
        description: '`next` from the previous page. With `policy` or `namespace`, you can omit its namespace.'
        schema: {type: string}
      - name: limit
        in: query
        description: The page size. A page may be shorter if the overrides are large, so continue until `next` is absent.
        schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        '200':
          description: The page.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/OverrideList'}
        '400': {$ref: '#/components/responses/Invalid'}

  /v1/overrides/{namespace}/{name}:
    parameters:
    - $ref: '#/components/parameters/Namespace'
    - $ref: '#/components/parameters/Name'
    get:
      operationId: getOverride
      summary: Returns one override.
      servers: *both
      security: *read
      responses:
        '200':
          description: The override.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/OverrideView'}
        '400': {$ref: '#/components/responses/InvalidPath'}
        '404':
          description: There is no such override.
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
    put:
      operationId: putOverride
      summary: Creates or replaces one override of the owner `direct`.
      servers: &admin
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &policy [{token: [policy]}, {}]
      description: |
        The body is YAML or JSON, as [for a policy](policies.md#put-v1policiesnamespacename).

        ```console
        $ curl -X PUT --data-binary @- 127.0.0.1:20101/v1/overrides/shop/acme <<EOF
        apiVersion: quorate.dev/v1alpha1
        kind: QuotaOverride
        metadata: {name: acme, namespace: shop}
        spec:
          policyRef: {name: search}
          match: [{key: client_id, exact: acme}]
          limits: [{name: daily, limit: 1000000}]
        EOF
        {"revision":1}
        ```

        The response is sent once every node applies the change: after about 100 ms, or one second if the policy has
        [`consistency: Leased`](../policies.md#consistency). The client's usage is preserved.

        An override is stored even if its policy or limit does not exist, so check the [warnings](../http.md#warnings) in the
        response to catch a misspelled name.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QuotaOverride'}
          application/yaml:
            schema: {$ref: '#/components/schemas/QuotaOverride'}
      responses:
        '200': &applied
          description: Every node applies the change.
          content: &written
            application/json:
              schema: {$ref: '#/components/schemas/Written'}
        '400':
          description: The override is invalid, or its name differs from the path. `faults` lists the errors by field.
          content: *error
        '409':
          description: >-
            The override belongs to another owner (`other_owner`), or would exceed a [size limit](../policies.md#size-limits).
            Nothing was changed.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}
    delete:
      operationId: deleteOverride
      summary: Deletes an override of the owner `direct`.
      servers: *admin
      security: *policy
      description: Its clients return to the policy's limits, and their usage is preserved.
      responses:
        '200':
          description: The override was deleted, or did not exist.
          content: *written
        '400': {$ref: '#/components/responses/InvalidPath'}
        '409':
          description: The override belongs to another owner. Nothing was changed.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

  /v1/overrides:batch:
    post:
      operationId: changeOverrides
      summary: Writes and deletes many overrides of one owner.
      servers: *admin
      security: *policy
      description: |
        The body is JSON of at most 16 MiB. You can also send a plain array of overrides, as `jq -s` writes it. The node treats
        the array as the list `put`.

        A batch of up to 100 entries and 1 MiB is atomic. A larger batch is validated as a whole, and then written in small
        chunks, so that checks are not held up. Such a batch **may be partially applied** after a 503, or after a 409 caused by a
        concurrent write. In both cases, send the whole batch again.

        If an error concerns one entry, `faults` names it, with a path such as `put[3]`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/OverrideBatch'}
      responses:
        '200': *applied
        '400':
          description: An entry is invalid. Nothing was changed.
          content: *error
        '409':
          description: >-
            An override belongs to another owner (`other_owner`) or would exceed a [size limit](../policies.md#size-limits). Or
            `clusterId` names another cluster (`other_cluster`).
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

  /v1/overrides:digests:
    get:
      operationId: getOverrideDigests
      summary: Returns a digest of one owner's overrides for each namespace.
      servers: *admin
      security: *read
      description: |
        A digest is a hash of a namespace's overrides. The operator compares each digest with that of its QuotaOverride resources,
        and fetches a namespace's overrides only if the two differ.

        ```console
        $ curl '127.0.0.1:20101/v1/overrides:digests?owner=operator'
        {"clusterId":"840f1576f5790ce8","revision":2,"namespaces":{"shop":{"count":2,"expired":0,"digest":"5be1c0a97d3e4f12"}}}
        ```
      parameters:
      - name: owner
        in: query
        description: The owner, by default `direct`.
        schema: {$ref: '#/components/schemas/OverrideOwner'}
      responses:
        '200':
          description: The digests.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/OverrideDigests'}
        '400': {$ref: '#/components/responses/Invalid'}
