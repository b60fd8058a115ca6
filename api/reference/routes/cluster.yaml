tag:
  name: cluster
  x-title: Cluster and backups
  x-summary: Members, settings, backups and Raft
  description: |
    These routes show and change a cluster's nodes (its *members*) and settings, and back it up. The ids of nodes and clusters are
    hex strings of 16 digits, because many JSON parsers cannot represent 64-bit numbers.

paths:
  /v1/cluster:
    get:
      operationId: getCluster
      summary: Returns the members of the cluster, as this node sees them.
      servers:
      - {url: 'http://127.0.0.1:20001', description: Data port}
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &read [{token: [read]}, {}]
      description: |
        The node asks each member for its state and waits at most 300 ms. It needs no leader. `ratelimiter status` prints the same
        as a [table](../../guides/nodes.md#check-a-cluster).
      responses:
        '200':
          description: The cluster. Until the node has joined one, `clusterId` and `members` are empty.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cluster'}

  /v1/cluster/bootstrap:
    post:
      operationId: bootstrapCluster
      summary: Bootstraps a cluster from nodes that were started with `BOOTSTRAP_EXPECT=0`.
      servers: &admin
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &member [{token: [member]}, {}]
      description: |
        The body lists the initial members with their ids; [`GET /v1/cluster`](#get-v1cluster) on each node returns its id as
        `node`. Send the request to any one of these members. That node asks the others to promise that they will join. Each node
        stores its promise on disk, and the cluster starts only if all nodes have promised.

        ```console
        $ curl 127.0.0.1:20102/v1/cluster/bootstrap -d '{"members":[{"id":"2dfea52a57329db0","name":"node-1"},{"id":"a87090a66d010e19","name":"node-2"},{"id":"cecf1457ae755dd2","name":"node-3"}]}'
        {"clusterId":"5627c1480203acc6"}
        ```

        If the call fails, retry it on **the same node** with the same members. That node may already have promised to join this
        cluster, and a node never gives a second promise. Repeating a successful call returns the same response.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/BootstrapBody'}
      responses:
        '200':
          description: The cluster exists.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BootstrapAnswer'}
        '400':
          description: The body is invalid, or this node is not among the members.
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '409':
          description: This node already belongs to a cluster (`already_in_cluster`), or a node has not promised (`bootstrap_failed`).
          content: *error

  /v1/cluster/transfer-leader:
    post:
      operationId: transferLeader
      summary: Transfers leadership to another voter.
      servers: *admin
      security: *member
      description: |
        Send it to the leader. The body may be empty.

        ```console
        $ curl -X POST 127.0.0.1:20101/v1/cluster/transfer-leader
        {"leader":"0ec8499bd46ba02a"}
        ```
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TransferBody'}
            example: {to: a894afbd2b25bef5}
      responses:
        '200':
          description: Leadership was transferred.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TransferAnswer'}
        '400': {$ref: '#/components/responses/Invalid'}
        '409':
          description: This node is not the leader (`not_leader`). Or no voter can take over, or none did within 3 seconds (`transfer_failed`).
          content: *error

  /v1/cluster/members/{id}/decommission:
    put:
      operationId: decommissionMember
      summary: Removes a member from the cluster.
      servers: *admin
      security: *member
      description: |
        Send it to any node, with an empty body. The removal request is stored in the replicated state, so it survives leader
        changes and restarts. Repeating the call is not an error.

        The member first finishes serving its clients. The leader then removes it as soon as that is safe: a majority of the
        remaining voting members must be reachable and up to date. See [Remove a member](../../guides/nodes.md#remove-a-member).

        ```console
        $ curl -X PUT 127.0.0.1:20101/v1/cluster/members/0f604a832a0fe61e/decommission
        {"member":"0f604a832a0fe61e","state":"Leaving"}
        ```

        Until the member has left, [`GET /v1/cluster`](#get-v1cluster) lists it under `intents`, and the reason for waiting under
        `autopilot`.
      parameters:
      - name: id
        in: path
        required: true
        description: The member's id.
        schema: {$ref: '#/components/schemas/Id'}
      - name: replace
        in: query
        description: |
          Another node will take the member's place. If only two members remain, both keep voting until a third has joined.
          To stay at two members, repeat the call without `replace`.
        schema: {type: boolean, default: false}
      responses:
        '200':
          description: The member has already left.
          content: &decommission
            application/json:
              schema: {$ref: '#/components/schemas/Decommission'}
        '202':
          description: The member is leaving.
          content: *decommission
        '400':
          description: The id or `replace` is not valid.
          content: *error
        '404':
          description: The member is unknown. The cluster remembers the last 4096 members that left.
          content: *error
        '409':
          description: No other member would remain. Nothing was changed.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

  /v1/settings:
    get:
      operationId: getSettings
      summary: Returns the cluster settings that can be changed at runtime.
      servers: *admin
      security: *read
      responses:
        '200':
          description: The settings, as this node has applied them.
          content: &settings
            application/json:
              schema: {$ref: '#/components/schemas/Settings'}
        '503':
          description: This node has not joined a cluster yet.
          content: *error
    put:
      operationId: putSettings
      summary: Sets the maximum number of counters.
      servers: *admin
      security: *member
      description: |
        ```console
        $ curl -X PUT 127.0.0.1:20101/v1/settings -d '{"countersMax":8000000}'
        {"countersMax":8000000}
        ```
      requestBody:
        required: true
        content: *settings
      responses:
        '200':
          description: The new maximum applies.
          content: *settings
        '400': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

  /v1/backup:
    get:
      operationId: backup
      summary: Streams a backup with everything that was acknowledged before the call.
      servers: *admin
      security: *member
      description: |
        The command `ratelimiter backup` calls this route for you. It also verifies the [backup](../../guides/backup.md), and
        leaves no partial file if the download fails.
      parameters:
      - name: stale
        in: query
        description: Backs up this node's local state, including the tail of its log, even without a leader.
        schema: {type: boolean, default: false}
      - name: dryRun
        in: query
        description: Returns only the [header](../../internals/formats.md#backup), as JSON.
        schema: {type: boolean, default: false}
      responses:
        '200':
          description: The file, or with `dryRun` its header.
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
            application/json:
              schema: {$ref: '#/components/schemas/BackupHeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '503':
          description: >-
            There is no leader (`unconfirmed`), this node has not joined a cluster (`no_state`), or it is sending another backup
            (`overloaded`).
          content: *error

  /v1/restore:
    post:
      operationId: restore
      summary: Starts a new cluster from a backup.
      servers: *admin
      security: *member
      description: |
        The node must never have belonged to a cluster, and becomes the first member of the new one. Send the backup as the body.
        A body can have at most 16 MiB, so send a larger backup in chunks, as `ratelimiter restore` does. The call is idempotent.
      parameters:
      - name: members
        in: query
        required: true
        description: The number of nodes of the new cluster.
        schema: {type: integer, minimum: 1, maximum: 64}
      - name: lockPause
        in: query
        description: How long after the restore no locks or slots are granted, such as `0s`.
        schema: {type: string}
      - name: offset
        in: query
        description: The byte offset of this chunk. 0 starts over.
        schema: {type: integer, minimum: 0, default: 0}
      - name: more
        in: query
        description: Whether another chunk follows within two minutes.
        schema: {type: boolean, default: false}
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        '200':
          description: The cluster exists.
          content: &restored
            application/json:
              schema: {$ref: '#/components/schemas/RestoreAnswer'}
        '202':
          description: The node is waiting for the next chunk.
          content: *restored
        '400':
          description: A parameter is invalid, or the file is corrupt, incomplete or from a newer release.
          content: *error
        '409':
          description: This node belongs to another cluster (`already_in_cluster`), or has not received the preceding chunks (`incomplete`).
          content: *error
        '500':
          description: The node could not write the restored state.
          content: *error
        '507':
          description: The disk is full. Nothing was changed.
          content: *error

  /raft/stats:
    get:
      operationId: raftStats
      summary: Returns this node's Raft statistics, under the names that hashicorp/raft uses.
      security: *read
      description: |
        New programs should use [`GET /v1/cluster`](#get-v1cluster) and the [metrics](../metrics.md).

        ```console
        $ curl 127.0.0.1:20001/raft/stats
        {"result":true,"stats":{"applied_index":"21","commit_index":"21","fsm_pending":"0","last_contact":"0","last_log_index":"21","last_log_term":"1","last_snapshot_index":"0","last_snapshot_term":"0","latest_configuration":"[{Suffrage:Voter ID:532dfb8f44c813d1 Address:node-3} {Suffrage:Voter ID:634f2ff8ad981e78 Address:node-2} {Suffrage:Voter ID:b6e4cc86d5268cfd Address:node-1}]","latest_configuration_index":"0","num_peers":"2","protocol_version":"1","snapshot_version_max":"1","snapshot_version_min":"1","state":"Leader","term":"1"}}
        ```
      responses:
        '200':
          description: The statistics.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RaftStats'}
