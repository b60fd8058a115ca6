apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ratelimitclusters.quorate.dev
spec:
  group: quorate.dev
  names:
    categories:
    - quorate
    kind: RateLimitCluster
    plural: ratelimitclusters
    shortNames:
    - rlc
    singular: ratelimitcluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.ready
      name: Ready
      type: string
    - jsonPath: .status.leader
      name: Leader
      type: string
    - jsonPath: .status.version.running
      name: Version
      type: string
    - jsonPath: .status.policies.enforced
      name: Policies
      type: string
    - jsonPath: .status.conditions[?(@.type=='Degraded')].reason
      name: Health
      type: string
    - jsonPath: .status.operation.kind
      name: Operation
      type: string
    - jsonPath: .status.policies.retainedCount
      name: Retained
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.term
      name: Term
      priority: 1
      type: integer
    - jsonPath: .status.nextSteps[0]
      name: Next
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A cluster of limiter nodes that hold quotas together.
        properties:
          spec:
            description: A cluster of limiter nodes.
            properties:
              allowedNamespaces:
                description: Namespaces whose policies may use this cluster, in addition to its own; `*` means every namespace.
                items:
                  maxLength: 63
                  minLength: 1
                  pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?|\*)$
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              authorize:
                description: 'What `/v1/authorize` counts requests by. Absent: `client_id`, from the header `X-Client-Id`.'
                nullable: true
                properties:
                  descriptors:
                    description: 'The entries by which a request is counted. Each has either `header` or `uri: true`.'
                    items:
                      properties:
                        fromRight:
                          description: 'Takes one entry of a list such as `X-Forwarded-For`: 1 is the last. Absent: the whole header.'
                          format: int32
                          maximum: 16.0
                          minimum: 1.0
                          nullable: true
                          type: integer
                        header:
                          description: The header that contains the value.
                          maxLength: 256
                          minLength: 1
                          nullable: true
                          pattern: ^[A-Za-z0-9_.-]+$
                          type: string
                        key:
                          description: The key that policies match and count by.
                          maxLength: 256
                          minLength: 1
                          pattern: ^[A-Za-z0-9_.:/@-]+$
                          type: string
                        uri:
                          description: Whether the value is the URI of the original request.
                          nullable: true
                          type: boolean
                      required:
                      - key
                      type: object
                      x-kubernetes-validations:
                      - message: 'give either header or uri: true'
                        rule: has(self.header) != (has(self.uri) && self.uri)
                      - message: fromRight needs a header
                        rule: '!has(self.fromRight) || has(self.header)'
                    maxItems: 16
                    minItems: 1
                    type: array
                    x-kubernetes-list-map-keys:
                    - key
                    x-kubernetes-list-type: map
                required:
                - descriptors
                type: object
              backup:
                description: 'Scheduled backups, to either `s3` or `claimName`. Absent: there are none.'
                nullable: true
                properties:
                  claimName:
                    description: An existing claim in the cluster's namespace. The backups are in a directory with the name of the cluster.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  keep:
                    default: 7
                    description: How many backups are kept. Older ones are deleted after a successful backup.
                    format: uint32
                    maximum: 10000.0
                    minimum: 1.0
                    type: integer
                  podAnnotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: Annotations of the pods of backups and restores. They add to those of `spec.podTemplate`, or replace their values.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('(?i)^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                  podLabels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels of the pods of backups and restores. They add to those of `spec.podTemplate`, or replace their values.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                  resources:
                    description: 'The resources of the pods of backups and restores. Absent: requests of 10m and 64Mi, limits of 1 CPU and 512Mi.'
                    nullable: true
                    properties:
                      limits:
                        description: The most that a pod may use. The kernel kills a process that exceeds the memory limit.
                        maxProperties: 8
                        properties:
                          cpu:
                            description: CPU, in cores. A quantity, such as `2`, `0.5` or `500m`.
                            maxItems: 0
                            maxLength: 24
                            maxProperties: 0
                            minItems: 1
                            minProperties: 1
                            minimum: 0.0
                            not:
                              enum:
                              - true
                              - false
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-preserve-unknown-fields: true
                          ephemeral-storage:
                            description: Local disk space, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                            maxLength: 24
                            minimum: 0.0
                            nullable: true
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-int-or-string: true
                          memory:
                            description: Memory, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                            maxLength: 24
                            minimum: 0.0
                            nullable: true
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      requests:
                        description: What the scheduler reserves. A request must not exceed its limit.
                        maxProperties: 8
                        properties:
                          cpu:
                            description: CPU, in cores. A quantity, such as `2`, `0.5` or `500m`.
                            maxItems: 0
                            maxLength: 24
                            maxProperties: 0
                            minItems: 1
                            minProperties: 1
                            minimum: 0.0
                            not:
                              enum:
                              - true
                              - false
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-preserve-unknown-fields: true
                          ephemeral-storage:
                            description: Local disk space, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                            maxLength: 24
                            minimum: 0.0
                            nullable: true
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-int-or-string: true
                          memory:
                            description: Memory, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                            maxLength: 24
                            minimum: 0.0
                            nullable: true
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-validations:
                    - message: a request must not exceed its limit; lower the request, or raise the limit
                      rule: '!has(self.requests) || !has(self.limits) || !has(self.requests.memory) || !has(self.limits.memory) || (self.requests.memory == string(self.requests.memory) ? quantity(self.requests.memory) : quantity(''0'').add(int(self.requests.memory))).compareTo((self.limits.memory == string(self.limits.memory) ? quantity(self.limits.memory) : quantity(''0'').add(int(self.limits.memory)))) <= 0'
                  s3:
                    description: A bucket in S3 or in a compatible storage.
                    nullable: true
                    properties:
                      bucket:
                        description: The name of an existing bucket.
                        maxLength: 63
                        minLength: 3
                        pattern: ^[a-z0-9][a-z0-9.-]*$
                        type: string
                      caSecretName:
                        description: 'A Secret whose `ca.crt` verifies the endpoint. Absent: the public CAs in the image.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      credentialsSecretName:
                        description: 'A Secret with `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Absent: IRSA, EKS Pod Identity, or what `env` names.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      endpoint:
                        description: The URL of a storage other than Amazon S3.
                        maxLength: 256
                        nullable: true
                        pattern: ^https?://[^ $@]+$
                        type: string
                      env:
                        additionalProperties:
                          maxLength: 2048
                          type: string
                        description: 'More environment variables: only `AWS_*`, `HTTPS_PROXY` and `NO_PROXY`. For the keys, the endpoint and the region, use their own fields.'
                        maxProperties: 16
                        type: object
                        x-kubernetes-validations:
                        - message: a name is not valid; use AWS_*, HTTPS_PROXY or NO_PROXY
                          rule: self.all(key, key.matches('^(AWS_[A-Z0-9_]{1,60}|HTTPS_PROXY|NO_PROXY)$'))
                        - message: keys, endpoint and region have their own fields; use credentialsSecretName, endpoint and region
                          rule: self.all(key, !key.matches('^AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|ENDPOINT_URL|REGION)$'))
                      prefix:
                        description: 'The directory in the bucket. No other cluster may use it. Absent: `NAMESPACE/NAME`.'
                        maxLength: 256
                        minLength: 1
                        nullable: true
                        pattern: ^[A-Za-z0-9._=-]+(/[A-Za-z0-9._=-]+)*/?$
                        type: string
                      region:
                        description: 'The region of the bucket. Absent: `us-east-1`.'
                        maxLength: 63
                        nullable: true
                        pattern: ^[A-Za-z0-9_-]+$
                        type: string
                    required:
                    - bucket
                    type: object
                  schedule:
                    description: 'When to make a backup: the schedule of a `CronJob`, such as `0 * * * *`. The fields are minute (0-59), hour (0-23), day (1-31), month (1-12) and weekday (0-6, Sunday is 0). `@hourly`, `@daily`, `@weekly`, `@monthly` and `@yearly` work too.'
                    maxLength: 128
                    minLength: 1
                    pattern: ^(@[a-z]+( [0-9hms]+)?|[^ =]+( +[^ =]+){4})$
                    type: string
                    x-kubernetes-validations:
                    - message: is not a valid schedule; give minute (0-59), hour (0-23), day (1-31), month (1-12) and weekday (0-6, Sunday is 0), or @hourly, @daily, @weekly, @monthly or @yearly
                      rule: self.matches('^(@(yearly|annually|monthly|weekly|daily|midnight|hourly|every ([0-9]+(h|m|s|ms))+)|([*?]|(0*[1-5]?[0-9])(-(0*[1-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*?]|(0*[1-5]?[0-9])(-(0*[1-5]?[0-9]))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*(1?[0-9]|2[0-3]))(-(0*(1?[0-9]|2[0-3])))?)(/0*[1-9][0-9]*)?(,([*?]|(0*(1?[0-9]|2[0-3]))(-(0*(1?[0-9]|2[0-3])))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*([1-9]|[12][0-9]|3[01]))(-(0*([1-9]|[12][0-9]|3[01])))?)(/0*[1-9][0-9]*)?(,([*?]|(0*([1-9]|[12][0-9]|3[01]))(-(0*([1-9]|[12][0-9]|3[01])))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))(-(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)))?)(/0*[1-9][0-9]*)?(,([*?]|(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))(-(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat))(-(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat)))?)(/0*[1-9][0-9]*)?(,([*?]|(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat))(-(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat)))?)(/0*[1-9][0-9]*)?)*)$')
                  suspend:
                    description: '`true` pauses the schedule. A running backup continues.'
                    nullable: true
                    type: boolean
                  timeZone:
                    description: 'The IANA time zone of `schedule`, such as `Europe/Berlin`. Absent: UTC.'
                    maxLength: 64
                    nullable: true
                    pattern: ^[A-Za-z][-+/_A-Za-z0-9]*$
                    type: string
                    x-kubernetes-validations:
                    - message: is not a known time zone; give an IANA name such as Europe/Berlin or UTC
                      rule: self != 'Local' && timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0
                required:
                - schedule
                type: object
                x-kubernetes-validations:
                - message: give either s3 or claimName
                  rule: has(self.s3) != has(self.claimName)
              clientThreads:
                description: 'The number of threads that serve clients in each pod. Absent: the CPU limit minus one, and at most 4 without a limit.'
                format: uint32
                maximum: 1024.0
                minimum: 1.0
                nullable: true
                type: integer
              clients:
                description: 'TLS and authentication for clients. Give `tlsSecretName`, `tokensSecretName` or both. Absent: neither is used.'
                nullable: true
                properties:
                  tlsSecretName:
                    description: A Secret with `tls.crt` and `tls.key` for the clients' ports. Add `ca.crt` to accept client certificates.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  tokensSecretName:
                    description: A Secret whose `tokens` has a line for each client, as `ratelimiter token` prints it.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: give tlsSecretName, tokensSecretName or both
                  rule: has(self.tlsSecretName) || has(self.tokensSecretName)
              connectionsMax:
                description: 'The maximum number of connections to the data port of each pod. Absent: 20000.'
                format: uint32
                maximum: 1000000.0
                minimum: 1.0
                nullable: true
                type: integer
              countersMax:
                description: 'The maximum number of counters in the cluster. A change restarts no pod, and lowering it evicts no counter. Absent: as many as fit into the memory limit, up to 4000000. If a maximum was set explicitly before, the cluster keeps it.'
                format: uint32
                maximum: 1000000000.0
                minimum: 1000.0
                nullable: true
                type: integer
              defaultLimit:
                default: 10/60s
                description: 'The limit for requests that no policy matches: `HITS/WINDOW` for each `client_id`, or `none`. Give 0 to 1000000000000000 hits, and a window from 1ms to 8784h (366 days). The field is read only when the cluster is created, and cannot change. Use a `QuotaPolicy` afterwards.'
                maxLength: 45
                pattern: ^(none|[0-9]{1,16}/([0-9]+[dw]|([0-9]+(h|m|s|ms))+))$
                type: string
                x-kubernetes-validations:
                - message: is out of bounds; give 0 to 1000000000000000 hits
                  rule: self == 'none' || int(self.split('/')[0]) <= 1000000000000000
                - message: is out of bounds; give a window from 1ms to 8784h (366 days)
                  rule: 'self == ''none'' || (self.split(''/'')[1].matches(''^[0-9]+w$'') ? int(self.split(''/'')[1].replace(''w'', '''')) >= 1 && int(self.split(''/'')[1].replace(''w'', '''')) <= 52 : self.split(''/'')[1].matches(''^[0-9]+d$'') ? int(self.split(''/'')[1].replace(''d'', '''')) >= 1 && int(self.split(''/'')[1].replace(''d'', '''')) <= 366 : self.split(''/'')[1].matches(''[dw]'') ? true : duration(self.split(''/'')[1]) >= duration(''1ms'') && duration(self.split(''/'')[1]) <= duration(''8784h''))'
                - message: is used only when the cluster is created, so it cannot change; use a QuotaPolicy instead
                  rule: self == oldSelf
              diskReserve:
                description: 'Disk space that stays free on each volume, at most half of `storage.size`. A node with less does not lead. Absent: 64Mi. A quantity, such as `512Mi` or `1.5Gi`.'
                maxLength: 24
                minimum: 0.0
                nullable: true
                pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                x-kubernetes-int-or-string: true
              drainDelay:
                description: 'How long a pod that stops or leaves keeps serving, from 0s to 5m. In that time, the Service and connected clients move to other pods. Requests can fail if it is too short. Absent: 10s.'
                maxLength: 40
                nullable: true
                pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                type: string
                x-kubernetes-validations:
                - message: is out of bounds; give 0s to 5m
                  rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 0 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 0 && int(self.replace(''d'', '''')) <= 0 : self.matches(''[dw]'') ? false : duration(self) >= duration(''0s'') && duration(self) <= duration(''5m'')'
              env:
                description: More environment variables of the limiter, as in a pod. Settings that have a field, or on which the operator depends, are refused.
                items:
                  properties:
                    name:
                      description: The name of the variable.
                      maxLength: 128
                      pattern: ^[A-Za-z_][A-Za-z0-9_.-]*$
                      type: string
                      x-kubernetes-validations:
                      - message: this setting has a field of its own; set the field that docs/reference/settings.md names
                        rule: '!(self in [''ADMIN_TLS_DIR'', ''AUTHORIZE_DESCRIPTORS'', ''CLIENT_THREADS'', ''CONNECTIONS_MAX'', ''COUNTERS_MAX'', ''DEFAULT_LIMIT'', ''DISK_RESERVE'', ''DRAIN_DELAY'', ''GOSSIP_KEYS_FILE'', ''LOG'', ''LOG_FORMAT'', ''OTEL_EXPORTER_OTLP_ENDPOINT'', ''PEER_TLS_DIR'', ''RATE_RESET'', ''REPLACE_LOST_DISK_AFTER'', ''REPLACE_LOST_DISK_INTERVAL'', ''RESP_PORT'', ''SERVER_TLS_DIR'', ''STREAM_DRAIN_TIMEOUT'', ''TOKENS_FILE'', ''TRACE_ONE_IN'', ''UI''])'
                      - message: the operator depends on this variable; remove it
                        rule: '!(self in [''ADMIN_HOST'', ''ADMIN_OPEN'', ''ADMIN_PORT'', ''ADVERTISE_HOST'', ''BIND_HOST'', ''BOOTSTRAP_EXPECT'', ''CLUSTERS'', ''DATA_DIR'', ''DISCOVERY_PORT'', ''GRPC_PORT'', ''HEALTH_PORT'', ''HOSTNAME'', ''KUBERNETES_SERVICE_HOST'', ''NODE_ID'', ''POD_IP'', ''POLICIES'', ''QUORATE_SERVER'', ''RAFT_PORT'', ''RAFT_VOL_DIR'', ''SERVER_PORT'', ''STOP_WITH_STDIN''])'
                    value:
                      description: The value of the variable.
                      maxLength: 4096
                      type: string
                    valueFrom:
                      description: Where the value comes from.
                      properties:
                        configMapKeyRef:
                          description: A key of a ConfigMap in the cluster's namespace.
                          properties:
                            key:
                              description: The key whose value is used.
                              maxLength: 253
                              minLength: 1
                              type: string
                            name:
                              description: The name of the object.
                              maxLength: 253
                              minLength: 1
                              type: string
                            optional:
                              description: Whether the object or its key may be missing.
                              type: boolean
                          required:
                          - key
                          - name
                          type: object
                        fieldRef:
                          description: A field of the pod.
                          properties:
                            apiVersion:
                              description: The version of the schema that `fieldPath` refers to.
                              enum:
                              - v1
                              type: string
                            fieldPath:
                              description: The path of the field, such as `metadata.name`.
                              maxLength: 384
                              minLength: 1
                              type: string
                          required:
                          - fieldPath
                          type: object
                        resourceFieldRef:
                          description: A request or limit of the container.
                          properties:
                            divisor:
                              description: 'The unit of the value. Absent: 1.'
                              maxLength: 24
                              minLength: 1
                              type: string
                            resource:
                              description: The resource, such as `limits.memory`.
                              maxLength: 63
                              minLength: 1
                              type: string
                          required:
                          - resource
                          type: object
                        secretKeyRef:
                          description: A key of a Secret in the cluster's namespace.
                          properties:
                            key:
                              description: The key whose value is used.
                              maxLength: 253
                              minLength: 1
                              type: string
                            name:
                              description: The name of the object.
                              maxLength: 253
                              minLength: 1
                              type: string
                            optional:
                              description: Whether the object or its key may be missing.
                              type: boolean
                          required:
                          - key
                          - name
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: give exactly one source
                        rule: '[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.fieldRef), has(self.resourceFieldRef)].exists_one(given, given)'
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: give value or valueFrom, not both
                    rule: '!has(self.value) || !has(self.valueFrom)'
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              image:
                default:
                  pullPolicy: IfNotPresent
                  repository: quorate/ratelimiter
                description: The limiter's image.
                properties:
                  digest:
                    description: The image's digest, so that nobody can replace the image behind its tag. Change it together with the version.
                    maxLength: 71
                    nullable: true
                    pattern: ^sha256:[0-9a-f]{64}$
                    type: string
                  pullPolicy:
                    default: IfNotPresent
                    description: When the kubelet pulls the image.
                    enum:
                    - Always
                    - IfNotPresent
                    - Never
                    type: string
                  pullSecrets:
                    description: Secrets with credentials for the registry, in the cluster's namespace.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                  repository:
                    default: quorate/ratelimiter
                    description: The image without its tag, which is `spec.version`. The chart's value `nodeImage.repository` sets the default for new clusters.
                    maxLength: 255
                    minLength: 1
                    pattern: ^[a-z0-9]([a-z0-9._:/-]*[a-z0-9])?$
                    type: string
                    x-kubernetes-validations:
                    - message: must not contain a tag; spec.version is the tag
                      rule: '!self.matches('':[^/]*$'')'
                type: object
              inheritedMetadata:
                description: Labels and annotations for every object of this cluster, including its pods and claims. A change replaces the pods.
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: Annotations of every object. Those in `podTemplate`, `service` and `backup` take precedence. The operator reserves `argocd.argoproj.io/sync-options` and `compare-options`, to keep Argo CD from deleting volumes.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('(?i)^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                    - message: argocd.argoproj.io/sync-options and compare-options are reserved for the operator, which keeps Argo CD from deleting volumes; remove them
                      rule: '!(''argocd.argoproj.io/sync-options'' in self || ''argocd.argoproj.io/compare-options'' in self)'
                  labels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels of every object. Those in `podTemplate` and `backup` take precedence.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                type: object
              log:
                description: What the nodes log, and in which format.
                nullable: true
                properties:
                  filter:
                    description: 'A level (`error`, `warn`, `info`, `debug`, `trace`, `off`) or `target=level`, separated by commas. Absent: `info`.'
                    maxLength: 1024
                    nullable: true
                    pattern: ^([A-Za-z_][A-Za-z0-9_:-]*=)?(off|error|warn|info|debug|trace)(,([A-Za-z_][A-Za-z0-9_:-]*=)?(off|error|warn|info|debug|trace))*$
                    type: string
                  format:
                    description: 'The format of each line. Absent: `json`.'
                    enum:
                    - json
                    - text
                    type: string
                type: object
              network:
                description: 'Who may connect to the clients'' ports. Absent: anyone.'
                nullable: true
                properties:
                  clientsFrom:
                    description: 'Who may use the ports for HTTP, gRPC and the Redis protocol: peers of a `NetworkPolicy`. Absent: anyone.'
                    items:
                      properties:
                        ipBlock:
                          description: A range of IP addresses.
                          properties:
                            cidr:
                              description: The range, such as `10.0.0.0/8`.
                              maxLength: 43
                              type: string
                            except:
                              description: Parts of the range that are excluded.
                              items:
                                maxLength: 43
                                type: string
                              maxItems: 32
                              type: array
                          required:
                          - cidr
                          type: object
                          x-kubernetes-validations:
                          - message: cidr is not a valid range; write it like 10.0.0.0/8 or 10.0.0.1/32
                            rule: isCIDR(self.cidr)
                          - message: each range in except must be a smaller part of cidr
                            rule: '!isCIDR(self.cidr) || !has(self.except) || self.except.all(part, isCIDR(part) && cidr(self.cidr).containsCIDR(part) && cidr(part).prefixLength() > cidr(self.cidr).prefixLength())'
                        namespaceSelector:
                          description: Selects namespaces by their labels.
                          properties:
                            matchExpressions:
                              description: Requirements for labels. All must hold.
                              items:
                                properties:
                                  key:
                                    description: The key whose value is used.
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  operator:
                                    description: How the key's value is compared with `values`.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: The values to compare with.
                                    items:
                                      maxLength: 63
                                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: Exists and DoesNotExist take no values, and the other operators need some
                                  rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                              maxItems: 16
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels that must have these values.
                              maxProperties: 16
                              type: object
                              x-kubernetes-validations:
                              - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          type: object
                        podSelector:
                          description: Selects pods by their labels.
                          properties:
                            matchExpressions:
                              description: Requirements for labels. All must hold.
                              items:
                                properties:
                                  key:
                                    description: The key whose value is used.
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  operator:
                                    description: How the key's value is compared with `values`.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: The values to compare with.
                                    items:
                                      maxLength: 63
                                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: Exists and DoesNotExist take no values, and the other operators need some
                                  rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                              maxItems: 16
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels that must have these values.
                              maxProperties: 16
                              type: object
                              x-kubernetes-validations:
                              - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: give either ipBlock, or one or both of namespaceSelector and podSelector
                        rule: has(self.ipBlock) != (has(self.namespaceSelector) || has(self.podSelector))
                    maxItems: 32
                    minItems: 1
                    type: array
                  metricsFrom:
                    description: 'Who may read metrics and health. Absent: anyone.'
                    items:
                      properties:
                        ipBlock:
                          description: A range of IP addresses.
                          properties:
                            cidr:
                              description: The range, such as `10.0.0.0/8`.
                              maxLength: 43
                              type: string
                            except:
                              description: Parts of the range that are excluded.
                              items:
                                maxLength: 43
                                type: string
                              maxItems: 32
                              type: array
                          required:
                          - cidr
                          type: object
                          x-kubernetes-validations:
                          - message: cidr is not a valid range; write it like 10.0.0.0/8 or 10.0.0.1/32
                            rule: isCIDR(self.cidr)
                          - message: each range in except must be a smaller part of cidr
                            rule: '!isCIDR(self.cidr) || !has(self.except) || self.except.all(part, isCIDR(part) && cidr(self.cidr).containsCIDR(part) && cidr(part).prefixLength() > cidr(self.cidr).prefixLength())'
                        namespaceSelector:
                          description: Selects namespaces by their labels.
                          properties:
                            matchExpressions:
                              description: Requirements for labels. All must hold.
                              items:
                                properties:
                                  key:
                                    description: The key whose value is used.
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  operator:
                                    description: How the key's value is compared with `values`.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: The values to compare with.
                                    items:
                                      maxLength: 63
                                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: Exists and DoesNotExist take no values, and the other operators need some
                                  rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                              maxItems: 16
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels that must have these values.
                              maxProperties: 16
                              type: object
                              x-kubernetes-validations:
                              - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          type: object
                        podSelector:
                          description: Selects pods by their labels.
                          properties:
                            matchExpressions:
                              description: Requirements for labels. All must hold.
                              items:
                                properties:
                                  key:
                                    description: The key whose value is used.
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  operator:
                                    description: How the key's value is compared with `values`.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: The values to compare with.
                                    items:
                                      maxLength: 63
                                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: Exists and DoesNotExist take no values, and the other operators need some
                                  rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                              maxItems: 16
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels that must have these values.
                              maxProperties: 16
                              type: object
                              x-kubernetes-validations:
                              - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: give either ipBlock, or one or both of namespaceSelector and podSelector
                        rule: has(self.ipBlock) != (has(self.namespaceSelector) || has(self.podSelector))
                    maxItems: 32
                    minItems: 1
                    type: array
                type: object
              paused:
                default: false
                description: Whether the operator stops changing this cluster. It still updates the status.
                type: boolean
              placement:
                default:
                  spread: Preferred
                description: The Kubernetes nodes on which the pods run.
                properties:
                  affinity:
                    description: The affinity of the pods, as in a pod. Its anti-affinity applies in addition to `spread`.
                    properties:
                      nodeAffinity:
                        description: On which nodes the pods run.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler prefers for a new pod.
                            items:
                              properties:
                                preference:
                                  description: The term that has this weight.
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            - Gt
                                            - Lt
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchFields:
                                      description: Requirements for fields of the node. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            enum:
                                            - metadata.name
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 253
                                              type: string
                                            maxItems: 1
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        - values
                                        type: object
                                      maxItems: 16
                                      type: array
                                  type: object
                                weight:
                                  description: How much the term counts, from 1 to 100.
                                  format: int32
                                  maximum: 100.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            maxItems: 8
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler requires for a new pod.
                            properties:
                              nodeSelectorTerms:
                                description: Terms of which a node must match one.
                                items:
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            - Gt
                                            - Lt
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchFields:
                                      description: Requirements for fields of the node. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            enum:
                                            - metadata.name
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 253
                                              type: string
                                            maxItems: 1
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        - values
                                        type: object
                                      maxItems: 16
                                      type: array
                                  type: object
                                maxItems: 16
                                minItems: 1
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        description: Near which other pods the pods run.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler prefers for a new pod.
                            items:
                              properties:
                                podAffinityTerm:
                                  description: The term that has this weight.
                                  properties:
                                    labelSelector:
                                      description: Selects pods by their labels.
                                      properties:
                                        matchExpressions:
                                          description: Requirements for labels. All must hold.
                                          items:
                                            properties:
                                              key:
                                                description: The key whose value is used.
                                                maxLength: 316
                                                pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                                type: string
                                              operator:
                                                description: How the key's value is compared with `values`.
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                description: The values to compare with.
                                                items:
                                                  maxLength: 63
                                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                                  type: string
                                                maxItems: 64
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-validations:
                                            - message: Exists and DoesNotExist take no values, and the other operators need some
                                              rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                          maxItems: 16
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 63
                                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                            type: string
                                          description: Labels that must have these values.
                                          maxProperties: 16
                                          type: object
                                          x-kubernetes-validations:
                                          - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                            rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                      type: object
                                    matchLabelKeys:
                                      description: Labels whose values a selected pod must share with the new pod.
                                      items:
                                        maxLength: 316
                                        pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    mismatchLabelKeys:
                                      description: Labels whose values a selected pod must not share with the new pod.
                                      items:
                                        maxLength: 316
                                        pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    namespaceSelector:
                                      description: Selects namespaces by their labels.
                                      properties:
                                        matchExpressions:
                                          description: Requirements for labels. All must hold.
                                          items:
                                            properties:
                                              key:
                                                description: The key whose value is used.
                                                maxLength: 316
                                                pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                                type: string
                                              operator:
                                                description: How the key's value is compared with `values`.
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                description: The values to compare with.
                                                items:
                                                  maxLength: 63
                                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                                  type: string
                                                maxItems: 64
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-validations:
                                            - message: Exists and DoesNotExist take no values, and the other operators need some
                                              rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                          maxItems: 16
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 63
                                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                            type: string
                                          description: Labels that must have these values.
                                          maxProperties: 16
                                          type: object
                                          x-kubernetes-validations:
                                          - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                            rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                      type: object
                                    namespaces:
                                      description: The namespaces of the selected pods.
                                      items:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    topologyKey:
                                      description: Nodes with the same value of this label form one topology domain, such as a zone.
                                      maxLength: 316
                                      pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: How much the term counts, from 1 to 100.
                                  format: int32
                                  maximum: 100.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            maxItems: 8
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler requires for a new pod.
                            items:
                              properties:
                                labelSelector:
                                  description: Selects pods by their labels.
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      description: Labels that must have these values.
                                      maxProperties: 16
                                      type: object
                                      x-kubernetes-validations:
                                      - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                        rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                matchLabelKeys:
                                  description: Labels whose values a selected pod must share with the new pod.
                                  items:
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                mismatchLabelKeys:
                                  description: Labels whose values a selected pod must not share with the new pod.
                                  items:
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                namespaceSelector:
                                  description: Selects namespaces by their labels.
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      description: Labels that must have these values.
                                      maxProperties: 16
                                      type: object
                                      x-kubernetes-validations:
                                      - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                        rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                namespaces:
                                  description: The namespaces of the selected pods.
                                  items:
                                    maxLength: 63
                                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                topologyKey:
                                  description: Nodes with the same value of this label form one topology domain, such as a zone.
                                  maxLength: 316
                                  pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            maxItems: 8
                            type: array
                        type: object
                      podAntiAffinity:
                        description: Away from which other pods the pods run.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler prefers for a new pod.
                            items:
                              properties:
                                podAffinityTerm:
                                  description: The term that has this weight.
                                  properties:
                                    labelSelector:
                                      description: Selects pods by their labels.
                                      properties:
                                        matchExpressions:
                                          description: Requirements for labels. All must hold.
                                          items:
                                            properties:
                                              key:
                                                description: The key whose value is used.
                                                maxLength: 316
                                                pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                                type: string
                                              operator:
                                                description: How the key's value is compared with `values`.
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                description: The values to compare with.
                                                items:
                                                  maxLength: 63
                                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                                  type: string
                                                maxItems: 64
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-validations:
                                            - message: Exists and DoesNotExist take no values, and the other operators need some
                                              rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                          maxItems: 16
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 63
                                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                            type: string
                                          description: Labels that must have these values.
                                          maxProperties: 16
                                          type: object
                                          x-kubernetes-validations:
                                          - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                            rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                      type: object
                                    matchLabelKeys:
                                      description: Labels whose values a selected pod must share with the new pod.
                                      items:
                                        maxLength: 316
                                        pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    mismatchLabelKeys:
                                      description: Labels whose values a selected pod must not share with the new pod.
                                      items:
                                        maxLength: 316
                                        pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    namespaceSelector:
                                      description: Selects namespaces by their labels.
                                      properties:
                                        matchExpressions:
                                          description: Requirements for labels. All must hold.
                                          items:
                                            properties:
                                              key:
                                                description: The key whose value is used.
                                                maxLength: 316
                                                pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                                type: string
                                              operator:
                                                description: How the key's value is compared with `values`.
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                description: The values to compare with.
                                                items:
                                                  maxLength: 63
                                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                                  type: string
                                                maxItems: 64
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-validations:
                                            - message: Exists and DoesNotExist take no values, and the other operators need some
                                              rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                          maxItems: 16
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 63
                                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                            type: string
                                          description: Labels that must have these values.
                                          maxProperties: 16
                                          type: object
                                          x-kubernetes-validations:
                                          - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                            rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                      type: object
                                    namespaces:
                                      description: The namespaces of the selected pods.
                                      items:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    topologyKey:
                                      description: Nodes with the same value of this label form one topology domain, such as a zone.
                                      maxLength: 316
                                      pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: How much the term counts, from 1 to 100.
                                  format: int32
                                  maximum: 100.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            maxItems: 8
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler requires for a new pod.
                            items:
                              properties:
                                labelSelector:
                                  description: Selects pods by their labels.
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      description: Labels that must have these values.
                                      maxProperties: 16
                                      type: object
                                      x-kubernetes-validations:
                                      - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                        rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                matchLabelKeys:
                                  description: Labels whose values a selected pod must share with the new pod.
                                  items:
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                mismatchLabelKeys:
                                  description: Labels whose values a selected pod must not share with the new pod.
                                  items:
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                namespaceSelector:
                                  description: Selects namespaces by their labels.
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      description: Labels that must have these values.
                                      maxProperties: 16
                                      type: object
                                      x-kubernetes-validations:
                                      - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                        rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                namespaces:
                                  description: The namespaces of the selected pods.
                                  items:
                                    maxLength: 63
                                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                topologyKey:
                                  description: Nodes with the same value of this label form one topology domain, such as a zone.
                                  maxLength: 316
                                  pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            maxItems: 8
                            type: array
                        type: object
                    type: object
                  nodeSelector:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels that a node must have.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                  spread:
                    default: Preferred
                    description: How strictly pods are spread over nodes.
                    enum:
                    - Preferred
                    - Required
                    type: string
                  tolerations:
                    description: Taints that the pods tolerate.
                    items:
                      properties:
                        effect:
                          description: 'The effect of the taint. Absent: all effects.'
                          enum:
                          - NoSchedule
                          - PreferNoSchedule
                          - NoExecute
                          type: string
                        key:
                          description: 'The key of the taint. Absent: all keys.'
                          maxLength: 316
                          type: string
                        operator:
                          description: Whether the taint must have `value`, or only exist.
                          enum:
                          - Equal
                          - Exists
                          type: string
                        tolerationSeconds:
                          description: 'How long a pod stays on a node with the taint. Absent: for ever.'
                          format: int64
                          type: integer
                        value:
                          description: The value of the taint.
                          maxLength: 63
                          pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                          type: string
                      type: object
                      x-kubernetes-validations:
                      - message: the operator Exists takes no value, and Equal needs a key
                        rule: 'has(self.operator) && self.operator == ''Exists'' ? !has(self.value) || self.value == '''' : has(self.key) && self.key != '''''
                      - message: tolerationSeconds needs the effect NoExecute
                        rule: '!has(self.tolerationSeconds) || (has(self.effect) && self.effect == ''NoExecute'')'
                    maxItems: 32
                    type: array
                  topologySpreadConstraints:
                    description: How the pods are spread over zones or other domains, as in a pod. A constraint without `labelSelector` counts the pods of this cluster.
                    items:
                      properties:
                        labelSelector:
                          description: Selects pods by their labels.
                          properties:
                            matchExpressions:
                              description: Requirements for labels. All must hold.
                              items:
                                properties:
                                  key:
                                    description: The key whose value is used.
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  operator:
                                    description: How the key's value is compared with `values`.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: The values to compare with.
                                    items:
                                      maxLength: 63
                                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: Exists and DoesNotExist take no values, and the other operators need some
                                  rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                              maxItems: 16
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels that must have these values.
                              maxProperties: 16
                              type: object
                              x-kubernetes-validations:
                              - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          type: object
                        matchLabelKeys:
                          description: Labels whose values a selected pod must share with the new pod.
                          items:
                            maxLength: 316
                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                            type: string
                          maxItems: 16
                          type: array
                        maxSkew:
                          description: The largest difference in the number of pods between two topology domains.
                          format: int32
                          minimum: 1.0
                          type: integer
                        minDomains:
                          description: With fewer topology domains, the missing ones count as empty.
                          format: int32
                          minimum: 1.0
                          type: integer
                        nodeAffinityPolicy:
                          description: Whether only nodes that fit the pod's node affinity and selector count.
                          enum:
                          - Honor
                          - Ignore
                          type: string
                        nodeTaintsPolicy:
                          description: Whether only nodes whose taints the pod tolerates count.
                          enum:
                          - Honor
                          - Ignore
                          type: string
                        topologyKey:
                          description: Nodes with the same value of this label form one topology domain, such as a zone.
                          maxLength: 316
                          pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                          type: string
                        whenUnsatisfiable:
                          description: What happens to a pod that would exceed `maxSkew`.
                          enum:
                          - DoNotSchedule
                          - ScheduleAnyway
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                      x-kubernetes-validations:
                      - message: 'minDomains needs whenUnsatisfiable: DoNotSchedule'
                        rule: '!has(self.minDomains) || self.whenUnsatisfiable == ''DoNotSchedule'''
                    maxItems: 8
                    type: array
                    x-kubernetes-list-map-keys:
                    - topologyKey
                    - whenUnsatisfiable
                    x-kubernetes-list-type: map
                type: object
              podTemplate:
                default: {}
                description: Additional settings of the pods.
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: Annotations, in addition to the operator's own.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('(?i)^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                  generation:
                    description: 'The generation of the pod template. Absent: the newest that the version supports. Set the current generation to keep the template while you upgrade the version. `tls`, `clients`, `ui`, `traces`, `backup` and `restore` need at least generation 2.'
                    format: int32
                    maximum: 3.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  labels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels, in addition to the operator's own.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                  priorityClassName:
                    description: The priority class of the pods.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  serviceAccountName:
                    description: 'The service account of the pods. Its token is never mounted. Absent: `default`.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  user:
                    description: 'Who chooses the user and group of the pods. Absent: `Fixed`.'
                    enum:
                    - Fixed
                    - Platform
                    type: string
                type: object
              rateReset:
                description: 'Whether `POST /rate/reset` is enabled. Every client can then reset its own quota, unless `clients` asks for tokens. Absent: false.'
                nullable: true
                type: boolean
              recovery:
                default:
                  replaceLostDiskAfter: 2m
                description: How the operator recovers from losses.
                properties:
                  replaceLostDiskAfter:
                    default: 2m
                    description: 'When a pod returns with an empty disk, its old member is replaced after being unreachable for this long: 10s to 24h.'
                    maxLength: 40
                    pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: is out of bounds; give 10s to 24h
                      rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 1 : self.matches(''[dw]'') ? false : duration(self) >= duration(''10s'') && duration(self) <= duration(''24h'')'
                  replaceLostDiskInterval:
                    description: 'The minimum time between two replacements of lost disks, from 10s to 24h. It protects the data from a failure that wipes one disk after another. It does not apply to a disk whose claim was deleted. Absent: 1h.'
                    maxLength: 40
                    nullable: true
                    pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: is out of bounds; give 10s to 24h
                      rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 1 : self.matches(''[dw]'') ? false : duration(self) >= duration(''10s'') && duration(self) <= duration(''24h'')'
                type: object
              redisProtocol:
                description: 'Whether the pods and the Services for clients serve the Redis protocol, on the port `redis` (6379). Every client can then change all keys, unless `clients` asks for tokens. A change replaces the pods. Absent: false.'
                nullable: true
                type: boolean
              replaceMembers:
                description: Members to replace, one at a time. Each leaves the cluster, its volume is deleted, and its pod joins again with a new one. `kubectl quorate replace` adds an entry.
                items:
                  description: A request to replace one member and its volume.
                  properties:
                    claimUID:
                      description: The `metadata.uid` of the pod's claim. The entry has no effect once the pod has another claim, so it can stay.
                      maxLength: 36
                      pattern: ^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$
                      type: string
                    pod:
                      description: The name of the member's pod, such as `edge-1`.
                      maxLength: 63
                      pattern: ^[a-z][-a-z0-9]*-[0-9]+$
                      type: string
                  required:
                  - claimUID
                  - pod
                  type: object
                maxItems: 9
                type: array
                x-kubernetes-list-map-keys:
                - pod
                x-kubernetes-list-type: map
              replicas:
                default: 3
                description: The number of pods. One, three or five of them vote, because an even number of voters is no safer. The other pods are learners.
                format: int32
                maximum: 9.0
                minimum: 1.0
                type: integer
              resources:
                default:
                  requests:
                    cpu: 100m
                    memory: 256Mi
                description: CPU and memory of each pod.
                properties:
                  limits:
                    description: The most that a pod may use. The kernel kills a process that exceeds the memory limit.
                    maxProperties: 8
                    properties:
                      cpu:
                        description: CPU, in cores. A quantity, such as `2`, `0.5` or `500m`.
                        maxItems: 0
                        maxLength: 24
                        maxProperties: 0
                        minItems: 1
                        minProperties: 1
                        minimum: 0.0
                        not:
                          enum:
                          - true
                          - false
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-preserve-unknown-fields: true
                      ephemeral-storage:
                        description: Local disk space, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                        maxLength: 24
                        minimum: 0.0
                        nullable: true
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-int-or-string: true
                      memory:
                        description: Memory, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                        maxLength: 24
                        minimum: 0.0
                        nullable: true
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  requests:
                    description: What the scheduler reserves. A request must not exceed its limit.
                    maxProperties: 8
                    properties:
                      cpu:
                        description: CPU, in cores. A quantity, such as `2`, `0.5` or `500m`.
                        maxItems: 0
                        maxLength: 24
                        maxProperties: 0
                        minItems: 1
                        minProperties: 1
                        minimum: 0.0
                        not:
                          enum:
                          - true
                          - false
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-preserve-unknown-fields: true
                      ephemeral-storage:
                        description: Local disk space, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                        maxLength: 24
                        minimum: 0.0
                        nullable: true
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-int-or-string: true
                      memory:
                        description: Memory, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                        maxLength: 24
                        minimum: 0.0
                        nullable: true
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-validations:
                - message: a request must not exceed its limit; lower the request, or raise the limit
                  rule: '!has(self.requests) || !has(self.limits) || !has(self.requests.memory) || !has(self.limits.memory) || (self.requests.memory == string(self.requests.memory) ? quantity(self.requests.memory) : quantity(''0'').add(int(self.requests.memory))).compareTo((self.limits.memory == string(self.limits.memory) ? quantity(self.limits.memory) : quantity(''0'').add(int(self.limits.memory)))) <= 0'
              restore:
                description: 'The backup from which a new cluster starts. Ignored if the cluster or its claims have data. Absent: the cluster starts empty.'
                nullable: true
                properties:
                  claimName:
                    description: 'The claim that contains the path. Absent: `spec.backup.claimName`.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  from:
                    description: '`s3://BUCKET/KEY`, or a path in a claim. With `/` at the end: the newest backup in that directory. Absent: the cluster waits for `kubectl quorate restore`.'
                    maxLength: 512
                    minLength: 1
                    nullable: true
                    pattern: ^(s3://)?[A-Za-z0-9._=-]+(/[A-Za-z0-9._=-]+)*/?$
                    type: string
                  lockPause:
                    description: 'How long the new cluster grants no locks and slots, from 0s to 24h. Clients may still hold some that they acquired after the backup. Absent: the longest `ttl` plus `lockDelay` ever granted, at least 1m.'
                    maxLength: 40
                    nullable: true
                    pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: is out of bounds; give 0s to 24h
                      rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 0 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 0 && int(self.replace(''d'', '''')) <= 1 : self.matches(''[dw]'') ? false : duration(self) >= duration(''0s'') && duration(self) <= duration(''24h'')'
                  optional:
                    description: Whether a new cluster starts empty if the directory `from` has no backup. `from` must then end with `/`. A cluster that has lost its data never starts empty.
                    nullable: true
                    type: boolean
                  s3:
                    description: 'How to reach S3. Absent: as `spec.backup.s3` says.'
                    nullable: true
                    properties:
                      caSecretName:
                        description: 'A Secret whose `ca.crt` verifies the endpoint. Absent: the public CAs in the image.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      credentialsSecretName:
                        description: 'A Secret with `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Absent: IRSA, EKS Pod Identity, or what `env` names.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      endpoint:
                        description: The URL of a storage other than Amazon S3.
                        maxLength: 256
                        nullable: true
                        pattern: ^https?://[^ $@]+$
                        type: string
                      env:
                        additionalProperties:
                          maxLength: 2048
                          type: string
                        description: 'More environment variables: only `AWS_*`, `HTTPS_PROXY` and `NO_PROXY`. For the keys, the endpoint and the region, use their own fields.'
                        maxProperties: 16
                        type: object
                        x-kubernetes-validations:
                        - message: a name is not valid; use AWS_*, HTTPS_PROXY or NO_PROXY
                          rule: self.all(key, key.matches('^(AWS_[A-Z0-9_]{1,60}|HTTPS_PROXY|NO_PROXY)$'))
                        - message: keys, endpoint and region have their own fields; use credentialsSecretName, endpoint and region
                          rule: self.all(key, !key.matches('^AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|ENDPOINT_URL|REGION)$'))
                      region:
                        description: 'The region of the bucket. Absent: `us-east-1`.'
                        maxLength: 63
                        nullable: true
                        pattern: ^[A-Za-z0-9_-]+$
                        type: string
                    type: object
                type: object
                x-kubernetes-validations:
                - message: optional needs a directory; end from with /
                  rule: '!has(self.optional) || !self.optional || (has(self.from) && self.from.endsWith(''/''))'
              rollout:
                default:
                  progressDeadline: 10m
                  strategy: Automatic
                description: How pods are replaced after a change.
                properties:
                  progressDeadline:
                    default: 10m
                    description: The time after which an operation is reported as stalled, from 30s to 24h. The operation still continues. The deadline is extended by twice `drainDelay`, if that is set, and by the time that a pod has waited for running responses.
                    maxLength: 40
                    pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: is out of bounds; give 30s to 24h
                      rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 1 : self.matches(''[dw]'') ? false : duration(self) >= duration(''30s'') && duration(self) <= duration(''24h'')'
                  strategy:
                    default: Automatic
                    description: Who replaces the pods.
                    enum:
                    - Automatic
                    - Manual
                    type: string
                type: object
              service:
                description: The Services for clients.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: The annotations of the Service, such as those that configure a load balancer.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('(?i)^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                  headless:
                    default: false
                    description: Whether there is also the headless Service `NAME-ready--peers`. Its name resolves to all ready pods, so that gRPC clients can spread their requests.
                    type: boolean
                  trafficDistribution:
                    description: 'Which pods the Service prefers. `PreferSameZone` and `PreferSameNode` need Kubernetes 1.34. Absent: none.'
                    enum:
                    - PreferClose
                    - PreferSameZone
                    - PreferSameNode
                    type: string
                  type:
                    description: 'The type of the Service that has the cluster''s name. Absent: `ClusterIP`.'
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
              storage:
                default:
                  retention:
                    onDelete: Retain
                    onScaleDown: Delete
                  size: 1Gi
                description: The volume of each pod.
                properties:
                  retention:
                    default:
                      onDelete: Retain
                      onScaleDown: Delete
                    description: Whether volumes are kept when they are no longer used.
                    properties:
                      onDelete:
                        default: Retain
                        description: What happens to the volumes when the cluster is deleted.
                        enum:
                        - Retain
                        - Delete
                        type: string
                      onScaleDown:
                        default: Delete
                        description: What happens to a volume after its member was removed by scaling down.
                        enum:
                        - Retain
                        - Delete
                        type: string
                    type: object
                  size:
                    default: 1Gi
                    description: The size of the volume, at least 256Mi. It can grow if the storage class allows volume expansion, but cannot shrink below `status.capacity.storage`. A quantity, such as `512Mi` or `1.5Gi`.
                    maxLength: 24
                    minimum: 0.0
                    nullable: true
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: is too small; give at least 256Mi
                      rule: '(self == string(self) ? quantity(self) : quantity(''0'').add(int(self))).compareTo(quantity(''256Mi'')) >= 0'
                  storageClassName:
                    description: The storage class. Defaults to the default class of the Kubernetes cluster. A change replaces the members whose volumes have another class, one at a time. Removing the field keeps the volumes.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                type: object
              streamDrainTimeout:
                description: 'How long a stopping pod waits after `drainDelay` for responses to end. This matters for bindings that read costs from responses, or whose requests have a concurrency limit. Give 0s to 1h. Absent: 2m, or 12s if `podTemplate.generation` is below 3. With one replica, the exact value 2m is shortened to 12s, because Envoy may have no pod to call during the wait. The pods'' grace period is `drainDelay + streamDrainTimeout + 20s`.'
                maxLength: 40
                nullable: true
                pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                type: string
                x-kubernetes-validations:
                - message: is out of bounds; give 0s to 1h
                  rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 0 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 0 && int(self.replace(''d'', '''')) <= 0 : self.matches(''[dw]'') ? false : duration(self) >= duration(''0s'') && duration(self) <= duration(''1h'')'
              tenants:
                description: 'In which domains other namespaces may set quotas. If there are any tenants, `allowedNamespaces` gives each namespace only the domain of the same name: the namespace `shop` gets the domain `shop`.'
                items:
                  description: The domains in which some namespaces may set quotas.
                  properties:
                    domains:
                      description: The domains.
                      items:
                        maxLength: 128
                        minLength: 1
                        type: string
                      maxItems: 32
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: set
                    namespaceSelector:
                      description: Selects namespaces by their labels.
                      properties:
                        matchExpressions:
                          description: Requirements for labels. All must hold.
                          items:
                            properties:
                              key:
                                description: The key whose value is used.
                                maxLength: 316
                                type: string
                              operator:
                                description: How the key's value is compared with `values`.
                                enum:
                                - In
                                - NotIn
                                - Exists
                                - DoesNotExist
                                type: string
                              values:
                                description: The values to compare with.
                                items:
                                  maxLength: 63
                                  type: string
                                maxItems: 64
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          maxItems: 16
                          type: array
                        matchLabels:
                          additionalProperties:
                            maxLength: 63
                            type: string
                          description: Labels that must have these values.
                          maxProperties: 16
                          type: object
                      type: object
                  required:
                  - domains
                  - namespaceSelector
                  type: object
                maxItems: 64
                type: array
              tls:
                description: 'How nodes encrypt what they send to each other. Absent: a new cluster encrypts, and an existing one keeps its mode.'
                nullable: true
                properties:
                  issuer:
                    default: Operator
                    description: Who issues the nodes' certificate.
                    enum:
                    - Operator
                    - CertManager
                    - Secret
                    type: string
                  issuerRef:
                    description: 'The issuer of cert-manager. Required for `issuer: CertManager`, and not allowed otherwise.'
                    nullable: true
                    properties:
                      group:
                        default: cert-manager.io
                        description: The API group of the kind.
                        maxLength: 253
                        minLength: 1
                        type: string
                      kind:
                        default: Issuer
                        description: '`Issuer`, in the cluster''s namespace, or `ClusterIssuer`.'
                        maxLength: 63
                        minLength: 1
                        type: string
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  mode:
                    default: Require
                    description: Whether nodes require TLS from each other. You can change it in a running cluster without interrupting requests.
                    enum:
                    - Require
                    - Plain
                    type: string
                  rotate:
                    description: Any text. When it changes, the operator replaces all CAs, certificates and keys of the cluster.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                  secretName:
                    description: 'The Secret with `tls.crt`, `tls.key` and `ca.crt`, in the cluster''s namespace. The certificate must contain the URI `quorate://NAMESPACE/CLUSTER/node` and the DNS name `node.quorate.internal`. Required for `issuer: Secret`, and not allowed otherwise.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - fieldPath: .secretName
                  message: secretName is required for the issuer Secret, and only for it
                  rule: (self.issuer == 'Secret') == has(self.secretName)
                - fieldPath: .issuerRef
                  message: issuerRef is required for the issuer CertManager, and only for it
                  rule: (self.issuer == 'CertManager') == has(self.issuerRef)
              traces:
                description: 'Where the nodes send traces of requests. Absent: there are none.'
                nullable: true
                properties:
                  endpoint:
                    description: A collector that accepts OTLP over HTTP, such as `http://otel-collector.monitoring:4318`.
                    maxLength: 256
                    pattern: ^http://(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+)(:[0-9]{1,5})?(/[A-Za-z0-9._~/%-]*)?$
                    type: string
                  oneIn:
                    default: 100
                    description: 'The sampling rate: nodes trace 1 in this many requests, and also those that the caller has sampled.'
                    format: uint32
                    maximum: 1000000000.0
                    minimum: 1.0
                    type: integer
                required:
                - endpoint
                type: object
              ui:
                default: false
                description: Whether each node serves the web UI at `/ui` on its data port. Everybody who reaches the port can then see the names of clients and how much they use, unless `clients` asks for tokens.
                type: boolean
              version:
                description: The limiter's version, which is the image's tag. Upgrading the operator does not change it and restarts no pods.
                maxLength: 64
                minLength: 5
                pattern: ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$
                type: string
            required:
            - version
            type: object
          status:
            default:
              observedGeneration: -1
            description: The state of a cluster. Text fields are for `kubectl get`; programs should read `conditions`.
            nullable: true
            properties:
              backup:
                description: The results of `spec.backup`.
                nullable: true
                properties:
                  dueTime:
                    description: 'When backups are overdue, unless one succeeds before: the second scheduled time after the last success.'
                    format: date-time
                    type: string
                  lastFailure:
                    description: Why the last failed backup failed.
                    maxLength: 512
                    nullable: true
                    type: string
                  lastFailureTime:
                    description: When the last failed backup began.
                    format: date-time
                    type: string
                  lastSuccessTime:
                    description: When the last successful backup ended.
                    format: date-time
                    type: string
                  problem:
                    description: Why no backups are started now.
                    maxLength: 512
                    nullable: true
                    type: string
                type: object
              capacity:
                description: The maximum number of counters, the memory and disk space that they need, and the size of the volumes.
                nullable: true
                properties:
                  countersMax:
                    description: The maximum number of counters that is in force.
                    format: int64
                    nullable: true
                    type: integer
                  defaultCountersMax:
                    description: 'The maximum that the operator has chosen for `memoryLimit`. Absent: the maximum comes from elsewhere, such as `spec.countersMax`, and does not follow the limit.'
                    format: int64
                    nullable: true
                    type: integer
                  memoryLimit:
                    description: The smallest memory limit in the spec and the pods. A quantity, such as `512Mi` or `1.5Gi`.
                    maxLength: 24
                    minimum: 0.0
                    nullable: true
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                    x-kubernetes-int-or-string: true
                  memoryNeeded:
                    description: The memory that a pod needs at its peak when all counters are in use. A quantity, such as `512Mi` or `1.5Gi`.
                    maxLength: 24
                    minimum: 0.0
                    nullable: true
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                    x-kubernetes-int-or-string: true
                  storage:
                    description: The actual size of the smallest volume. A quantity, such as `512Mi` or `1.5Gi`.
                    maxLength: 24
                    minimum: 0.0
                    nullable: true
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                    x-kubernetes-int-or-string: true
                  storageNeeded:
                    description: The volume that a pod needs when all counters are in use. A quantity, such as `512Mi` or `1.5Gi`.
                    maxLength: 24
                    minimum: 0.0
                    nullable: true
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                    x-kubernetes-int-or-string: true
                type: object
              certificateExpiresAt:
                description: When the nodes' peer certificate expires. It is renewed after two thirds of its lifetime, unless no operator manages the cluster.
                format: date-time
                type: string
              clusterId:
                description: The cluster's id, chosen once when it is created. Its nodes report the same id.
                maxLength: 32
                nullable: true
                type: string
              conditions:
                description: '`Ready`, `Progressing`, `Degraded`, `QuorumHealthy`, `Upgradeable`, `Encrypted` and `ClocksSynchronized`; `BackedUp` with `spec.backup`; `Reconciling` or `Stalled` while the cluster does not match its spec.'
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: The affected object, and what to do.
                      maxLength: 1024
                      type: string
                    observedGeneration:
                      description: The generation of the spec that it describes.
                      format: int64
                      type: integer
                    reason:
                      description: Why it has this status, in one word.
                      maxLength: 64
                      type: string
                    status:
                      description: Its status.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      description: The condition's type.
                      maxLength: 64
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              featureLevel:
                description: 'A number for the set of features that the cluster offers: the highest level that all members support.'
                format: int64
                nullable: true
                type: integer
              leader:
                description: The leader's pod.
                maxLength: 63
                nullable: true
                type: string
              members:
                description: The nodes that belong to the cluster, according to the committed Raft configuration.
                items:
                  description: One member.
                  properties:
                    id:
                      description: Its Raft id, which identifies its disk.
                      maxLength: 16
                      type: string
                    lag:
                      description: 'The approximate number of log entries by which it lags behind the leader: 0 (up to 1000, which counts as caught up), 1000, 10000 and so on.'
                      format: int64
                      nullable: true
                      type: integer
                    pod:
                      description: The name of its pod.
                      maxLength: 63
                      type: string
                    reachable:
                      description: Whether the leader receives messages from it.
                      type: boolean
                    role:
                      description: Its role in Raft.
                      enum:
                      - Voter
                      - Learner
                      type: string
                    version:
                      description: The version of Quorate that it runs.
                      maxLength: 64
                      nullable: true
                      type: string
                  required:
                  - id
                  - pod
                  - reachable
                  - role
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - id
                x-kubernetes-list-type: map
              nextSteps:
                description: What the operator will do next, in this order.
                items:
                  maxLength: 256
                  type: string
                maxItems: 5
                type: array
              observed:
                description: The storage class and the restart that the operator has seen last, and what remains to be replaced for them.
                nullable: true
                properties:
                  outdatedClaims:
                    default: []
                    description: The uids of the claims to replace, because the storage class has changed.
                    items:
                      maxLength: 253
                      type: string
                    maxItems: 32
                    type: array
                  outdatedPods:
                    default: []
                    description: The uids of the pods that the operator has yet to restart.
                    items:
                      maxLength: 253
                      type: string
                    maxItems: 32
                    type: array
                  restartedAt:
                    description: The time of the last `kubectl rollout restart`.
                    maxLength: 253
                    nullable: true
                    type: string
                  storageClassName:
                    description: The last value of `spec.storage.storageClassName` that has taken effect.
                    maxLength: 253
                    nullable: true
                    type: string
                type: object
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              operation:
                description: The operation in progress. It is recorded before its first step.
                nullable: true
                properties:
                  kind:
                    description: The kind of operation.
                    enum:
                    - Found
                    - ScaleUp
                    - ScaleDown
                    - ReplacePod
                    - ReclaimClaim
                    - ReplaceMember
                    type: string
                  pod:
                    description: The pod that it changes; absent if it changes the whole cluster.
                    maxLength: 63
                    nullable: true
                    type: string
                  replicas:
                    description: The number of pods after the operation; only for scaling.
                    format: int32
                    nullable: true
                    type: integer
                  startedAt:
                    description: When it started, or when it continued after `spec.paused`.
                    format: date-time
                    type: string
                  waitsFor:
                    description: What it waits for; absent while it makes progress.
                    maxLength: 256
                    nullable: true
                    type: string
                required:
                - kind
                - startedAt
                type: object
              policies:
                description: The policies of this cluster.
                nullable: true
                properties:
                  bindings:
                    description: The bindings that the cluster has from the operator. Absent if there are none.
                    nullable: true
                    properties:
                      clusterId:
                        default: ''
                        description: The id of the cluster in which the operator manages them.
                        maxLength: 32
                        type: string
                      count:
                        default: 0
                        description: The number of objects of this kind that the cluster has from the operator.
                        format: int64
                        type: integer
                      retainedCount:
                        default: 0
                        description: The number of objects from before an adoption or a restore. They stay in force although their resources have not been applied yet.
                        format: int64
                        type: integer
                    type: object
                  clusterId:
                    description: The id of the cluster whose policies the operator manages. Another id means an adoption or a restore.
                    maxLength: 32
                    nullable: true
                    type: string
                  enforced:
                    description: 'Policies that every live member enforces, and all policies: `14/14`.'
                    maxLength: 16
                    nullable: true
                    type: string
                  overrides:
                    description: The overrides of these policies.
                    nullable: true
                    properties:
                      clusterId:
                        default: ''
                        description: The id of the cluster in which the operator manages them.
                        maxLength: 32
                        type: string
                      count:
                        default: 0
                        description: The number of objects of this kind that the cluster has from the operator.
                        format: int64
                        type: integer
                      retainedCount:
                        default: 0
                        description: The number of objects from before an adoption or a restore. They stay in force although their resources have not been applied yet.
                        format: int64
                        type: integer
                    type: object
                  retained:
                    description: Policies from before an adoption or a restore, as `namespace/name`. They stay in force although their resources have not been applied yet. At most 64 are listed.
                    items:
                      maxLength: 507
                      type: string
                    maxItems: 64
                    type: array
                  retainedCount:
                    description: The number of retained policies; absent if there are none.
                    format: int64
                    nullable: true
                    type: integer
                  revision:
                    default: 0
                    description: The revision of the cluster's policies.
                    format: int64
                    minimum: 0.0
                    type: integer
                type: object
              ready:
                description: 'Healthy voters and the desired number of voters: `3/3`.'
                maxLength: 16
                nullable: true
                type: string
              readyReplicas:
                default: 0
                description: The number of pods that are ready.
                format: int32
                type: integer
              replicas:
                default: 0
                description: The number of pods.
                format: int32
                type: integer
              restore:
                description: The restore that is pending, or from which the cluster started.
                nullable: true
                properties:
                  backupTime:
                    description: The time of the data in `file`. What the lost cluster decided later is missing.
                    format: date-time
                    type: string
                  completed:
                    default: false
                    description: Whether the cluster was restored.
                    type: boolean
                  completionTime:
                    description: When the cluster was restored.
                    format: date-time
                    type: string
                  failure:
                    description: Why the restore fails.
                    maxLength: 512
                    nullable: true
                    type: string
                  file:
                    description: The backup that `spec.restore` has used.
                    maxLength: 512
                    nullable: true
                    type: string
                  from:
                    description: The backup, or the directory whose newest backup is used.
                    maxLength: 512
                    type: string
                  noBackup:
                    description: Whether an optional restore has found no backup, so that the cluster has started empty.
                    nullable: true
                    type: boolean
                required:
                - from
                type: object
              selector:
                description: The selector of the pods, for `kubectl scale` and autoscalers.
                maxLength: 256
                nullable: true
                type: string
              term:
                description: The leader's term.
                format: int64
                nullable: true
                type: integer
              version:
                description: The versions of the members.
                nullable: true
                properties:
                  running:
                    description: The lowest version that a member runs.
                    maxLength: 64
                    nullable: true
                    type: string
                  target:
                    description: The desired version.
                    maxLength: 64
                    type: string
                required:
                - target
                type: object
              voters:
                description: The number of voters.
                nullable: true
                properties:
                  current:
                    description: The current number.
                    format: int32
                    type: integer
                  desired:
                    description: 'The desired number: the largest odd number of at most five that the pods allow.'
                    format: int32
                    type: integer
                  healthy:
                    description: The number of voters that are reachable and caught up.
                    format: int32
                    type: integer
                required:
                - current
                - desired
                - healthy
                type: object
            type: object
        required:
        - spec
        title: RateLimitCluster
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name: use at most 40 lower case letters, digits and ''-'', starting with a letter; the names of pods and Services contain it'
          rule: self.metadata.name.size() <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: 'metadata.name: must not end in -peers, the suffix of the Service through which nodes find each other; use another name'
          rule: '!self.metadata.name.endsWith(''-peers'')'
        - message: 'spec.podTemplate.generation: 2 requires version 0.2 or later; remove the field'
          rule: '!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || self.spec.podTemplate.generation == 1 || !self.spec.version.matches(''^0*0[.]0*[01][.]'')'
        - message: spec.tls, spec.clients, spec.ui and spec.traces require version 0.2 or later, and generation 2 of the pod template
          rule: (!has(self.spec.clients) && (!has(self.spec.tls) || self.spec.tls.mode == 'Plain') && (!has(self.spec.ui) || !self.spec.ui) && !has(self.spec.traces)) || (!self.spec.version.matches('^0*0[.]0*[01][.]') && (!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || self.spec.podTemplate.generation != 1))
        - message: spec.clientThreads requires version 0.3 or later
          rule: '!has(self.spec.clientThreads) || !self.spec.version.matches(''^0*0[.]0*[012][.]'')'
        - message: spec.countersMax requires version 0.3 or later
          rule: '!has(self.spec.countersMax) || !self.spec.version.matches(''^0*0[.]0*[012][.]'')'
        - message: spec.redisProtocol requires version 0.3 or later
          rule: '!has(self.spec.redisProtocol) || !self.spec.redisProtocol || !self.spec.version.matches(''^0*0[.]0*[012][.]'')'
        - message: spec.restore.optional requires version 0.4 or later
          rule: '!has(self.spec.restore) || !has(self.spec.restore.optional) || !self.spec.version.matches(''^0*0[.]0*[0123][.]'')'
        - message: 'spec.streamDrainTimeout and spec.podTemplate.generation: 3 require version 0.6 or later'
          rule: (!has(self.spec.streamDrainTimeout) && (!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || self.spec.podTemplate.generation < 3)) || !self.spec.version.matches('^0*0[.]0*[0-5][.]')
        - message: 'spec.storage.size: volumes cannot shrink; give at least status.capacity.storage'
          rule: '!(has(oldSelf.status) && has(oldSelf.status.capacity) && has(oldSelf.status.capacity.storage)) || (self.spec.storage.size == string(self.spec.storage.size) ? quantity(self.spec.storage.size) : quantity(''0'').add(int(self.spec.storage.size))).compareTo((oldSelf.spec.storage.size == string(oldSelf.spec.storage.size) ? quantity(oldSelf.spec.storage.size) : quantity(''0'').add(int(oldSelf.spec.storage.size)))) >= 0 || (self.spec.storage.size == string(self.spec.storage.size) ? quantity(self.spec.storage.size) : quantity(''0'').add(int(self.spec.storage.size))).compareTo((oldSelf.status.capacity.storage == string(oldSelf.status.capacity.storage) ? quantity(oldSelf.status.capacity.storage) : quantity(''0'').add(int(oldSelf.status.capacity.storage)))) >= 0'
        - message: 'spec.diskReserve: is too large; give at most half of spec.storage.size'
          rule: '!has(self.spec.diskReserve) || (self.spec.diskReserve == string(self.spec.diskReserve) ? quantity(self.spec.diskReserve) : quantity(''0'').add(int(self.spec.diskReserve))).add((self.spec.diskReserve == string(self.spec.diskReserve) ? quantity(self.spec.diskReserve) : quantity(''0'').add(int(self.spec.diskReserve)))).compareTo((self.spec.storage.size == string(self.spec.storage.size) ? quantity(self.spec.storage.size) : quantity(''0'').add(int(self.spec.storage.size)))) <= 0'
        - message: spec.backup and spec.restore require version 0.3 or later, and generation 2 of the pod template
          rule: (!has(self.spec.backup) && !has(self.spec.restore)) || (!self.spec.version.matches('^0*0[.]0*[012][.]') && (!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || self.spec.podTemplate.generation != 1))
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
