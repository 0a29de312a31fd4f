# A cluster of three nodes: kubectl apply -k. docs/containers.md has the steps before that.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
images:
  - name: weir
    newName: registry.example/weir # where you have pushed the image
    newTag: latest
secretGenerator:
  - name: weir
    files: [cluster-secret, admin.token]
generatorOptions:
  # A new name would restart the nodes one by one, and nodes with different secrets cannot link.
  disableNameSuffixHash: true
