apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Direct
  name: quotabindings.quorate.dev
spec:
  group: quorate.dev
  names:
    categories:
    - quorate
    kind: QuotaBinding
    plural: quotabindings
    shortNames:
    - qb
    singular: quotabinding
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.routes
      name: Routes
      type: string
    - jsonPath: .spec.domain
      name: Domain
      type: string
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.conditions[?(@.type=='Enforced')].status
      name: Enforced
      type: string
    - jsonPath: .status.conditions[?(@.type=='Enforced')].reason
      name: Reason
      type: string
    - jsonPath: .status.warnings[0].reason
      name: Warnings
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=='Enforced')].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Applies the QuotaPolicies of a domain to HTTPRoutes, and says how to identify and charge their clients.
        properties:
          spec:
            description: Which requests of a gateway are counted in a domain, and where their keys and costs come from.
            properties:
              allowUnmetered:
                description: Only with a cost from `ModelUsage`. `true` admits requests whose tokens cannot be counted, such as WebSocket sessions and batches. Each costs its `reserve`, or an estimate if its answer is streamed. By default they are refused.
                type: boolean
              askForUsage:
                description: Only with a cost from `ModelUsage`. By default the node adds `stream_options.include_usage` to streamed completions, so that they report their tokens. `false` is for backends that refuse this field.
                nullable: true
                type: boolean
              clusterRef:
                description: The cluster that decides the requests. A cluster in another namespace must admit the binding's namespace. Required on Kubernetes, and ignored in files.
                nullable: true
                properties:
                  name:
                    description: The cluster's name.
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    description: The cluster's namespace, which must admit the policy's own (`allowedNamespaces`). Defaults to the policy's namespace.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - name
                type: object
              costs:
                description: What a request costs besides its hit. Costs that come from the response are reserved when the request arrives, and settled when the response ends.
                items:
                  description: 'A cost of each request: an amount that is read from its response, or a constant one.'
                  properties:
                    atLeast:
                      description: 'For `ModelUsage`: the least that a call costs if it ends without its final usage. Defaults to `reserve`.'
                      format: int64
                      maximum: 1000000000000000.0
                      minimum: 0.0
                      nullable: true
                      type: integer
                    from:
                      description: 'The source of the real cost: `ModelUsage` reads the tokens of a language model, `ResponseJson` a JSON body or the last event that has the pointer, and `ResponseHeader` a header of the response. A `Constant` is charged with the hit.'
                      enum:
                      - ResponseJson
                      - ResponseHeader
                      - ModelUsage
                      - Constant
                      type: string
                    name:
                      description: 'For `ModelUsage` the tokens to count: `total` (the default), `input`, `output` or `cached`. For `ResponseJson` a JSON pointer such as `/usage/total_tokens`, and for `ResponseHeader` the header''s name.'
                      maxLength: 256
                      minLength: 1
                      nullable: true
                      type: string
                    reserve:
                      description: The amount that is reserved for each request, at least 1. It is charged if the real cost cannot be read. Every cost but a `Constant` needs it.
                      format: int64
                      maximum: 1000000000000000.0
                      minimum: 1.0
                      nullable: true
                      type: integer
                    unit:
                      description: The `unit` of the limits that count this cost, such as `tokens`. Unique within the binding.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[-._A-Za-z0-9]+$
                      type: string
                    value:
                      description: The amount of a `Constant`, at least 1.
                      format: int64
                      maximum: 1000000000000000.0
                      minimum: 1.0
                      nullable: true
                      type: integer
                    weights:
                      description: 'For `ModelUsage`, in place of `name`: what a token of each model costs in this unit. A row applies if its `model` is the longest prefix of the model name in the response. One row must have no `model`. A weight is 0, or at least 0.000001.'
                      items:
                        description: What one token of some models costs. Each weight is rounded to a millionth of the unit.
                        properties:
                          cacheWrite:
                            description: The cost of an input token that was written to a cache. Defaults to `input`.
                            maximum: 1000000000.0
                            minimum: 0.0
                            type: number
                            x-kubernetes-validations:
                            - message: is less than a millionth; count in a smaller unit
                              rule: self <= 0.0 || self >= 0.000001
                          cached:
                            description: The cost of an input token that was read from a cache. Defaults to `input`.
                            maximum: 1000000000.0
                            minimum: 0.0
                            type: number
                            x-kubernetes-validations:
                            - message: is less than a millionth; count in a smaller unit
                              rule: self <= 0.0 || self >= 0.000001
                          input:
                            description: The cost of an input token.
                            maximum: 1000000000.0
                            minimum: 0.0
                            type: number
                            x-kubernetes-validations:
                            - message: is less than a millionth; count in a smaller unit
                              rule: self <= 0.0 || self >= 0.000001
                          model:
                            description: A prefix of the model name in the response, of at most 128 bytes. Without it, the row is for all other models.
                            maxLength: 128
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: has more than 128 bytes; give at most 128
                              rule: bytes(self).size() <= 128
                          output:
                            description: The cost of an output token, including those for reasoning.
                            maximum: 1000000000.0
                            minimum: 0.0
                            type: number
                            x-kubernetes-validations:
                            - message: is less than a millionth; count in a smaller unit
                              rule: self <= 0.0 || self >= 0.000001
                        required:
                        - input
                        - output
                        type: object
                      maxItems: 64
                      nullable: true
                      type: array
                  required:
                  - from
                  - unit
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .reserve
                    message: 'is missing; give the amount to reserve for each request, as in reserve: 4000'
                    rule: has(self.reserve) || self.from == 'Constant'
                  - fieldPath: .reserve
                    message: is not valid for Constant, which is charged its value; leave it out
                    rule: '!has(self.reserve) || self.from != ''Constant'''
                  - fieldPath: .name
                    message: is missing; give the JSON pointer, or the name of the header
                    rule: has(self.name) || !self.from.startsWith('Response')
                  - fieldPath: .name
                    message: is not valid for Constant, which is charged its value; leave it out
                    rule: '!has(self.name) || self.from != ''Constant'''
                  - fieldPath: .name
                    message: name has more than 256 bytes
                    rule: '!has(self.name) || bytes(self.name).size() <= 256'
                  - fieldPath: .name
                    message: is not a JSON pointer; write it like /usage/total_tokens
                    rule: '!has(self.name) || self.from != ''ResponseJson'' || self.name.matches(''^/([^~]|~[01])*$'')'
                  - fieldPath: .name
                    message: is not a valid header name; write it like X-Tokens-Used
                    rule: '!has(self.name) || self.from != ''ResponseHeader'' || self.name.matches("^[-!#$%&''*+.^_`|~0-9A-Za-z]+$")'
                  - fieldPath: .name
                    message: is not a kind of tokens; write total, input, output or cached
                    rule: '!has(self.name) || self.from != ''ModelUsage'' || self.name in [''total'', ''input'', ''output'', ''cached'']'
                  - fieldPath: .name
                    message: is not valid next to weights, which count all kinds of tokens; leave one out
                    rule: '!has(self.name) || !has(self.weights)'
                  - fieldPath: .value
                    message: 'is missing; give the amount of the Constant, as in value: 5'
                    rule: has(self.value) || self.from != 'Constant'
                  - fieldPath: .value
                    message: is only valid for Constant; leave it out
                    rule: '!has(self.value) || self.from == ''Constant'''
                  - fieldPath: .atLeast
                    message: is only valid for ModelUsage; leave it out
                    rule: '!has(self.atLeast) || self.from == ''ModelUsage'''
                  - fieldPath: .weights
                    message: is only valid for ModelUsage; leave it out
                    rule: '!has(self.weights) || self.from == ''ModelUsage'''
                  - fieldPath: .weights
                    message: needs exactly one row without model, which applies to all other models
                    rule: '!has(self.weights) || self.weights.filter(row, !has(row.model)).size() == 1'
                  - fieldPath: .weights
                    message: has a duplicate model; name each once
                    rule: '!has(self.weights) || self.weights.all(a, !has(a.model) || self.weights.exists_one(b, has(b.model) && b.model == a.model))'
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - unit
                x-kubernetes-list-type: map
              domain:
                default: default
                description: The domain whose policies count the requests. At most 128 bytes.
                maxLength: 128
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: has more than 128 bytes; give at most 128
                  rule: bytes(self).size() <= 128
              failOpen:
                description: '`true` makes the gateway admit requests when it can reach no node. For requests that a node cannot decide in time, see the policies'' `onUnavailable`. Ignored in files.'
                type: boolean
              keys:
                description: The entries of the descriptor that each request makes.
                items:
                  description: An entry of the descriptor, and where its value comes from.
                  properties:
                    from:
                      description: 'The source of the value: a `Claim` of the JWT that the gateway has verified, a request `Header`, the `HeaderDigest` of a secret header, the client''s `Address`, the `Path` without the query, the `Method`, the `Host` in lower case and without the port, the `Route` as `namespace/name`, or a `Constant`. A missing claim or header is an empty value.'
                      enum:
                      - Claim
                      - Header
                      - Address
                      - Path
                      - Method
                      - Host
                      - Route
                      - Constant
                      - HeaderDigest
                      type: string
                    key:
                      description: The key, as policies name it in `countBy` and `match`. Unique within the binding.
                      maxLength: 256
                      minLength: 1
                      type: string
                    name:
                      description: The name of the claim or header. For a nested claim it can be a JSON pointer, such as `/kubernetes.io/namespace`.
                      maxLength: 256
                      minLength: 1
                      nullable: true
                      type: string
                    names:
                      description: 'For a `HeaderDigest`, instead of `name`: the headers that may carry the secret, such as `[Authorization, X-Api-Key]`. A request with different secrets in them is refused.'
                      items:
                        maxLength: 256
                        minLength: 1
                        pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                        type: string
                      maxItems: 8
                      minItems: 1
                      nullable: true
                      type: array
                    value:
                      description: The value of a `Constant`.
                      maxLength: 256
                      minLength: 1
                      nullable: true
                      type: string
                  required:
                  - from
                  - key
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .key
                    message: key has more than 256 bytes
                    rule: bytes(self.key).size() <= 256
                  - fieldPath: .name
                    message: is missing; name the claim or header
                    rule: has(self.name) || has(self.names) || (self.from != 'Claim' && self.from != 'Header' && self.from != 'HeaderDigest')
                  - fieldPath: .name
                    message: is only valid for Claim and Header, and for HeaderDigest; leave it out
                    rule: '!has(self.name) || self.from == ''Claim'' || self.from == ''Header'' || self.from == ''HeaderDigest'''
                  - fieldPath: .name
                    message: name has more than 256 bytes
                    rule: '!has(self.name) || bytes(self.name).size() <= 256'
                  - fieldPath: .name
                    message: is not a valid header name; write it like X-Client-Id
                    rule: '!has(self.name) || !self.from.startsWith(''Header'') || self.name.matches("^[-!#$%&''*+.^_`|~0-9A-Za-z]+$")'
                  - fieldPath: .names
                    message: is only valid for HeaderDigest, instead of name; leave it out
                    rule: '!has(self.names) || (self.from == ''HeaderDigest'' && !has(self.name))'
                  - fieldPath: .value
                    message: is missing; give the value of the Constant
                    rule: has(self.value) || self.from != 'Constant'
                  - fieldPath: .value
                    message: is only valid for Constant; leave it out
                    rule: '!has(self.value) || self.from == ''Constant'''
                  - fieldPath: .value
                    message: value has more than 256 bytes
                    rule: '!has(self.value) || bytes(self.value).size() <= 256'
                maxItems: 16
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - key
                x-kubernetes-list-type: map
              targetRefs:
                description: 'The routes whose requests are counted: whole `HTTPRoute`s of this namespace. A route can have only one binding. Without routes, a gateway must name the binding itself.'
                items:
                  description: A route in the binding's namespace.
                  properties:
                    group:
                      default: gateway.networking.k8s.io
                      description: The route's API group.
                      enum:
                      - gateway.networking.k8s.io
                      maxLength: 253
                      type: string
                    kind:
                      default: HTTPRoute
                      description: The route's kind.
                      enum:
                      - HTTPRoute
                      maxLength: 63
                      type: string
                    name:
                      description: The route's name.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      type: string
                    namespace:
                      description: 'Not allowed: a binding targets routes of its own namespace.'
                      maxLength: 63
                      nullable: true
                      type: string
                    sectionName:
                      description: 'Not allowed: a binding targets whole routes.'
                      maxLength: 253
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .namespace
                    message: 'is not supported: a binding targets routes of its own namespace; leave it out, and put the binding next to the route'
                    rule: '!has(self.__namespace__)'
                  - fieldPath: .sectionName
                    message: 'is not supported: a binding targets whole routes; leave it out, and match on a key from Path or Method in the policy'
                    rule: '!has(self.sectionName)'
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              timeout:
                default: 3s
                description: How long a node may take to decide a request, from 10ms to 10s. The default outlasts a leader election.
                maxLength: 40
                pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                type: string
                x-kubernetes-validations:
                - message: is out of bounds; give 10ms to 10s
                  rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 0 : self.matches(''[dw]'') ? false : duration(self) >= duration(''10ms'') && duration(self) <= duration(''10s'')'
            required:
            - keys
            type: object
            x-kubernetes-validations:
            - fieldPath: .clusterRef
              message: 'is missing; write clusterRef: {name: …}'
              rule: has(self.clusterRef)
            - fieldPath: .askForUsage
              message: is only valid with a cost from ModelUsage; leave it out
              rule: '!has(self.askForUsage) || self.askForUsage || (has(self.costs) && self.costs.exists(cost, cost.from == ''ModelUsage''))'
            - fieldPath: .allowUnmetered
              message: is only valid with a cost from ModelUsage; leave it out
              rule: '!has(self.allowUnmetered) || !self.allowUnmetered || (has(self.costs) && self.costs.exists(cost, cost.from == ''ModelUsage''))'
          status:
            default:
              observedGeneration: -1
            description: The state of a binding. Text fields are for `kubectl get`; programs should read `conditions` or `ancestors`.
            nullable: true
            properties:
              ancestors:
                default: []
                description: The state of the binding for each ancestor of its routes, as Gateway API defines it for policies.
                items:
                  description: The state of a binding for one ancestor.
                  properties:
                    ancestorRef:
                      description: The Gateway to which this entry applies, or the route if it has no Gateway.
                      properties:
                        group:
                          description: 'The API group of the kind: `gateway.networking.k8s.io`.'
                          maxLength: 253
                          type: string
                        kind:
                          description: The ancestor's kind, such as `Gateway`.
                          maxLength: 63
                          minLength: 1
                          type: string
                        name:
                          description: The ancestor's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                        namespace:
                          description: The ancestor's namespace. Defaults to the binding's namespace.
                          maxLength: 63
                          minLength: 1
                          nullable: true
                          type: string
                        sectionName:
                          description: The Gateway's listener, if the route names one.
                          maxLength: 253
                          minLength: 1
                          nullable: true
                          type: string
                      required:
                      - group
                      - kind
                      - name
                      type: object
                    conditions:
                      description: '`Accepted` and `Enforced` for this ancestor.'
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
                    controllerName:
                      description: 'The controller that wrote this entry: `quorate.dev/operator`.'
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - ancestorRef
                  - controllerName
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: '`Accepted`, `Enforced` and `Verified`, which are true only if they are true for all routes; `Reconciling` or `Stalled` while the binding is not enforced.'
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
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              routes:
                description: 'The names of the routes in `spec.targetRefs`: `api, web`.'
                maxLength: 256
                nullable: true
                type: string
              warnings:
                description: The warnings in the messages of the conditions, for programs. Absent if there are none, or if the cluster has not accepted the binding.
                items:
                  description: Something in an accepted object that may not work as intended.
                  properties:
                    message:
                      description: What is affected, and what to do. The wording may change.
                      maxLength: 1024
                      type: string
                    reason:
                      description: |-
                        The kind of warning, in one stable word.

                        `AccountsRetired`: the last edit of the policy has retired accounts, removed `accounts` or `overflowTo`, or lowered `keepPeriods`; or the policy looks like a renamed one with a `Balance`.

                        `CountsNothing`: no policy counts the binding's requests.

                        `DeniesEverything`: the binding reserves more than a limit ever admits.

                        `PartlyHidden`: another override takes precedence for some requests, or for some time.

                        `SlotsNeedReservations`: only reservations take slots of the policy's `Concurrency` limit.

                        `OverridesStopApplying`: the last edit of the policy has made overrides invalid.

                        `DisplacesPolicy`: another extension policy, or its `extProc`, has no effect on a route of the binding.

                        `PlainConnections`: the cluster offers TLS, and the binding's gateway does not use it yet.

                        `Unverified`: the operator cannot read something that could break a route of the binding.

                        `LikelyMistake`: anything else.

                        Later versions may add reasons.
                      maxLength: 64
                      minLength: 1
                      type: string
                  required:
                  - message
                  - reason
                  type: object
                maxItems: 8
                type: array
            type: object
        required:
        - spec
        title: QuotaBinding
        type: object
    served: true
    storage: true
    subresources:
      status: {}
