# For clients: a node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: weir
spec:
  selector: { app.kubernetes.io/name: weir }
  ports:
    - { name: weir, port: 3000, targetPort: weir }
---
# Gives each node a name, such as weir-0.weir-nodes.
apiVersion: v1
kind: Service
metadata:
  name: weir-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a new node is ready only after it has reached the others
  selector: { app.kubernetes.io/name: weir }
  ports:
    - { name: weir, port: 3000, targetPort: weir }
