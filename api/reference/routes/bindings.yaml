tag:
  name: bindings
  x-title: Bindings
  x-summary: Which requests of a gateway are counted, and by which keys
  description: |
    These routes read and write [QuotaBindings](../bindings.md), which say where the keys and costs of a gateway's requests come
    from. Gateways use a binding through [its authorization route](gateways.md#get-v1bindingsnamespacenameauthorize) or Envoy's
    external processing filter (`ext_proc`).

    Reads return the state that **this node** has applied, and never wait for a leader. A binding that you read lacks `clusterRef`
    and `failOpen`, because nodes do not store these fields.

    Bindings and policies share one revision number, which rises when either changes. A node has applied a binding once the node's
    `appliedRevision` in [`GET /v1/cluster`](cluster.md#get-v1cluster) has reached the binding's `revision`.

paths:
  /v1/bindings:
    get:
      operationId: listBindings
      summary: Lists all bindings, sorted by name.
      servers: &both
      - {url: 'http://127.0.0.1:20001', description: Data port}
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &read [{token: [read]}, {}]
      responses:
        '200':
          description: The bindings, each with its owner and the revision at which it last changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BindingList'}

  /v1/bindings/{namespace}/{name}:
    parameters:
    - $ref: '#/components/parameters/Namespace'
    - $ref: '#/components/parameters/Name'
    get:
      operationId: getBinding
      summary: Returns one binding.
      servers: *both
      security: *read
      responses:
        '200':
          description: The binding.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BindingView'}
        '400': {$ref: '#/components/responses/InvalidPath'}
        '404':
          description: There is no such binding.
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
    put:
      operationId: putBinding
      summary: Creates or replaces one binding of the owner `api`.
      servers: &admin
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &policy [{token: [policy]}, {}]
      description: |
        The body is YAML or JSON, as [for a policy](policies.md#put-v1policiesnamespacename). The response may have
        [warnings](../http.md#warnings).
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QuotaBinding'}
          application/yaml:
            schema: {$ref: '#/components/schemas/QuotaBinding'}
      responses:
        '200':
          description: Every node finds the binding from now on. A node that lags behind uses the previous version until it has caught up.
          content: &written
            application/json:
              schema: {$ref: '#/components/schemas/Written'}
        '400':
          description: The binding is invalid, or its name differs from the path. `faults` lists the errors by field.
          content: *error
        '409':
          description: >-
            The binding belongs to another owner (`other_owner`), another binding has one of its routes (`route_taken`), or its
            namespace is [full](../size-limits.md#stored-state) (`namespace_full`). Nothing was changed.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}
    delete:
      operationId: deleteBinding
      summary: Deletes a binding of the owner `api`.
      servers: *admin
      security: *policy
      description: |
        **If a gateway still uses the deleted binding, its requests pass uncounted for a day, and are then refused.** So remove
        the binding from the gateway's configuration within that day. The same happens to the requests of an HTTPRoute that you
        remove from a binding.
      responses:
        '200':
          description: The binding was deleted, or did not exist.
          content: *written
        '400': {$ref: '#/components/responses/InvalidPath'}
        '409':
          description: The binding belongs to another owner. Nothing was changed.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}
