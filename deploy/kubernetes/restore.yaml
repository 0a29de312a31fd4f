# Restores a backup into the volume of weir-0. docs/containers.md has the steps around it.
# kustomization.yaml does not list this file, so name your image and your backup below.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-weir-0 # the StatefulSet uses the claim with this name
  labels: { app.kubernetes.io/name: weir }
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 20Gi }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: weir-restore
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: restore
          image: registry.example/weir:latest
          command: [weir, restore, "s3://acme/weir", --data-dir, /var/lib/weir/weir-data]
          envFrom:
            - secretRef: { name: weir-bucket }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/weir }
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: data-weir-0 }
