apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: weir
spec:
  replicas: 3
  serviceName: weir-nodes
  podManagementPolicy: Parallel # new nodes found the cluster together, so none is ready alone
  minReadySeconds: 10 # time for a restarted node to catch up, before the next one stops
  selector:
    matchLabels: { app.kubernetes.io/name: weir }
  template:
    metadata:
      labels: { app.kubernetes.io/name: weir }
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: weir }
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: weir
          image: weir
          # No actor id: a node that has lost its volume needs a new actor, and the cluster picks it.
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - { name: WEIR_ADVERTISE, value: $(POD_NAME).weir-nodes }
            - { name: WEIR_PEERS, value: "weir-0.weir-nodes,weir-1.weir-nodes,weir-2.weir-nodes" }
            - { name: WEIR_CLUSTER_SECRET_FILE, value: /etc/weir/secrets/cluster-secret }
            - { name: WEIR_ADMIN_TOKEN_FILE, value: /etc/weir/secrets/admin.token }
            - { name: WEIR_STOP_DELAY_MS, value: "5000" }
            - { name: WEIR_IO_THREADS, value: "2" }
          ports:
            - { name: weir, containerPort: 3000 }
          # Opening a large store after a crash can take minutes.
          startupProbe:
            httpGet: { path: /livez, port: weir }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: { path: /livez, port: weir }
            timeoutSeconds: 5
            failureThreshold: 6
          # All disks fill together, and the workers that free space must still reach the nodes.
          readinessProbe:
            httpGet: { path: "/readyz?allow-full", port: weir }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 1Gi } # the node takes half of it for caches
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/weir }
            - { name: secrets, mountPath: /etc/weir/secrets, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: weir }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
