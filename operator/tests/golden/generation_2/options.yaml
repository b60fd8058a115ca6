apiVersion: v1
kind: Service
metadata:
  annotations:
    example.com/internal: 'true'
    quorate.dev/headless-service: edge-ready--peers
  labels:
    app.kubernetes.io/component: limiter
    app.kubernetes.io/instance: edge
    app.kubernetes.io/managed-by: quorate-operator
    app.kubernetes.io/name: quorate
  name: edge
  namespace: shop
  ownerReferences:
  - apiVersion: quorate.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RateLimitCluster
    name: edge
    uid: 2f1d8c0e-0000-4000-8000-000000000001
spec:
  ports:
  - name: http
    port: 8080
    protocol: TCP
    targetPort: http
  - appProtocol: https
    name: grpc
    port: 8081
    protocol: TCP
    targetPort: grpc
  - name: redis
    port: 6379
    protocol: TCP
    targetPort: redis
  selector:
    app.kubernetes.io/component: limiter
    app.kubernetes.io/instance: edge
    app.kubernetes.io/name: quorate
  trafficDistribution: PreferClose
  type: LoadBalancer
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: limiter
    app.kubernetes.io/instance: edge
    app.kubernetes.io/managed-by: quorate-operator
    app.kubernetes.io/name: quorate
  name: edge-peers
  namespace: shop
  ownerReferences:
  - apiVersion: quorate.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RateLimitCluster
    name: edge
    uid: 2f1d8c0e-0000-4000-8000-000000000001
spec:
  clusterIP: None
  ports:
  - name: raft
    port: 50001
    protocol: TCP
    targetPort: raft
  - name: gossip
    port: 50011
    protocol: UDP
    targetPort: gossip
  - name: admin
    port: 8180
    protocol: TCP
    targetPort: admin
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: limiter
    app.kubernetes.io/instance: edge
    app.kubernetes.io/name: quorate
  type: ClusterIP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: limiter
    app.kubernetes.io/instance: edge
    app.kubernetes.io/managed-by: quorate-operator
    app.kubernetes.io/name: quorate
  name: edge
  namespace: shop
  ownerReferences:
  - apiVersion: quorate.dev/v1alpha1
    blockOwnerDeletion: false
    controller: false
    kind: RateLimitCluster
    name: edge
    uid: 2f1d8c0e-0000-4000-8000-000000000001
spec:
  ingress:
  - from:
    - namespaceSelector:
        matchLabels:
          team: web
    ports:
    - port: http
      protocol: TCP
    - port: grpc
      protocol: TCP
    - port: redis
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          app: prometheus
    ports:
    - port: health
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: limiter
          app.kubernetes.io/instance: edge
          app.kubernetes.io/name: quorate
    ports:
    - port: raft
      protocol: TCP
    - port: gossip
      protocol: UDP
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: quorate-system
      podSelector:
        matchLabels:
          app.kubernetes.io/name: quorate-operator
    ports:
    - port: admin
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: limiter
      app.kubernetes.io/instance: edge
      app.kubernetes.io/name: quorate
  policyTypes:
  - Ingress
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: limiter
    app.kubernetes.io/instance: edge
    app.kubernetes.io/managed-by: quorate-operator
    app.kubernetes.io/name: quorate
  name: edge-ready--peers
  namespace: shop
  ownerReferences:
  - apiVersion: quorate.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RateLimitCluster
    name: edge
    uid: 2f1d8c0e-0000-4000-8000-000000000001
spec:
  clusterIP: None
  ports:
  - name: http
    port: 8080
    protocol: TCP
    targetPort: http
  - appProtocol: https
    name: grpc
    port: 8081
    protocol: TCP
    targetPort: grpc
  - name: redis
    port: 6379
    protocol: TCP
    targetPort: redis
  selector:
    app.kubernetes.io/component: limiter
    app.kubernetes.io/instance: edge
    app.kubernetes.io/name: quorate
  type: ClusterIP
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: limiter
    app.kubernetes.io/instance: edge
    app.kubernetes.io/managed-by: quorate-operator
    app.kubernetes.io/name: quorate
  name: edge
  namespace: shop
  ownerReferences:
  - apiVersion: quorate.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RateLimitCluster
    name: edge
    uid: 2f1d8c0e-0000-4000-8000-000000000001
spec:
  minAvailable: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: limiter
      app.kubernetes.io/instance: edge
      app.kubernetes.io/name: quorate
  unhealthyPodEvictionPolicy: IfHealthyBudget
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: limiter
    app.kubernetes.io/instance: edge
    app.kubernetes.io/managed-by: quorate-operator
    app.kubernetes.io/name: quorate
  name: edge
  namespace: shop
  ownerReferences:
  - apiVersion: quorate.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: RateLimitCluster
    name: edge
    uid: 2f1d8c0e-0000-4000-8000-000000000001
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 5
  revisionHistoryLimit: 2
  selector:
    matchLabels:
      app.kubernetes.io/component: limiter
      app.kubernetes.io/instance: edge
      app.kubernetes.io/name: quorate
  serviceName: edge-peers
  template:
    metadata:
      annotations:
        quorate.dev/template: 5c1eaf7e36cc448e
        quorate.dev/template-generation: '2'
      labels:
        app.kubernetes.io/component: limiter
        app.kubernetes.io/instance: edge
        app.kubernetes.io/managed-by: quorate-operator
        app.kubernetes.io/name: quorate
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: pool
                operator: In
                values:
                - edge
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: limiter
                  app.kubernetes.io/instance: edge
                  app.kubernetes.io/name: quorate
              topologyKey: topology.kubernetes.io/zone
            weight: 50
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/component: limiter
                app.kubernetes.io/instance: edge
                app.kubernetes.io/name: quorate
            topologyKey: kubernetes.io/hostname
          - labelSelector:
              matchLabels:
                app: database
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - env:
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: ADVERTISE_HOST
          value: $(POD_IP)
        - name: ADMIN_HOST
          value: $(POD_IP)
        - name: ADMIN_PORT
          value: '8180'
        - name: BOOTSTRAP_EXPECT
          value: '0'
        - name: CLUSTERS
          value: edge-peers.shop.svc:50011
        - name: DATA_DIR
          value: /data
        - name: DEFAULT_LIMIT
          value: 1000/1h
        - name: DISCOVERY_PORT
          value: '50011'
        - name: GRPC_PORT
          value: '8081'
        - name: LOG_FORMAT
          value: text
        - name: RAFT_PORT
          value: '50001'
        - name: RATE_RESET
          value: 'true'
        - name: REPLACE_LOST_DISK_AFTER
          value: 2m
        - name: SERVER_PORT
          value: '8080'
        - name: HEALTH_PORT
          value: '8380'
        - name: UI
          value: 'true'
        - name: OTEL_EXPORTER_OTLP_ENDPOINT
          value: http://collector:4318
        - name: TRACE_ONE_IN
          value: '100'
        - name: PEER_TLS_DIR
          value: /keys
        - name: ADMIN_TLS_DIR
          value: /keys
        - name: GOSSIP_KEYS_FILE
          value: /keys/gossip-keys
        - name: SERVER_TLS_DIR
          value: /server-tls
        - name: TOKENS_FILE
          value: /tokens/tokens
        - name: DRAIN_DELAY
          value: 5s
        - name: AUTHORIZE_DESCRIPTORS
          value: user=header:X-User,path=uri
        - name: CLIENT_THREADS
          value: '3'
        - name: CONNECTIONS_MAX
          value: '5000'
        - name: DISK_RESERVE
          value: 262144KiB
        - name: LOG
          value: warn,openraft=info
        - name: REPLACE_LOST_DISK_INTERVAL
          value: 10m
        - name: RESP_PORT
          value: '6379'
        - name: OTEL_SERVICE_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        image: registry.example:5000/quorate/ratelimiter:0.3.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
        imagePullPolicy: Always
        livenessProbe:
          failureThreshold: 3
          httpGet:
            path: /health
            port: health
          periodSeconds: 10
          timeoutSeconds: 2
        name: limiter
        ports:
        - containerPort: 8080
          name: http
          protocol: TCP
        - containerPort: 8081
          name: grpc
          protocol: TCP
        - containerPort: 8180
          name: admin
          protocol: TCP
        - containerPort: 50001
          name: raft
          protocol: TCP
        - containerPort: 50011
          name: gossip
          protocol: UDP
        - containerPort: 8380
          name: health
          protocol: TCP
        - containerPort: 6379
          name: redis
          protocol: TCP
        readinessProbe:
          failureThreshold: 1
          httpGet:
            path: /ready
            port: health
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            cpu: '2'
          requests:
            cpu: '0.5'
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 150
          httpGet:
            path: /health
            port: health
          periodSeconds: 2
          timeoutSeconds: 2
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /keys
          name: keys
          readOnly: true
        - mountPath: /server-tls
          name: server-tls
          readOnly: true
        - mountPath: /tokens
          name: tokens
          readOnly: true
      enableServiceLinks: false
      imagePullSecrets:
      - name: registry
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: limiter
      terminationGracePeriodSeconds: 25
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: limiter
            app.kubernetes.io/instance: edge
            app.kubernetes.io/name: quorate
        maxSkew: 1
        topologyKey: rack
        whenUnsatisfiable: DoNotSchedule
      volumes:
      - name: keys
        secret:
          defaultMode: 288
          secretName: edge-node-keys
      - name: server-tls
        secret:
          defaultMode: 288
          secretName: edge-tls
      - name: tokens
        secret:
          defaultMode: 288
          secretName: edge-tokens
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: limiter
        app.kubernetes.io/instance: edge
        app.kubernetes.io/managed-by: quorate-operator
        app.kubernetes.io/name: quorate
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 1.5Gi
