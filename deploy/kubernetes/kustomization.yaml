# A three-node Covey cluster:
#
#   covey secret new deploy/kubernetes/cluster.secret
#   kubectl apply -k deploy/kubernetes
#   kubectl exec covey-0 -- /covey status
#
# See docs/guides/kubernetes.md for details. Set "images" below to the image that you pushed, and
# DOMAIN in statefulset.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - statefulset.yaml
  - service-nodes.yaml
  - service.yaml
  - disruption.yaml
images:
  - name: covey
    newName: covey
    newTag: latest
secretGenerator:
  - name: covey
    files: [cluster.secret]
generatorOptions:
  # Nodes reload the file when it changes, so the secret can be rotated without a restart
  # (docs/guides/cluster.md, The secret).
  disableNameSuffixHash: true
