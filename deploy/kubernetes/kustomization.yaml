# A three-node Covey cluster:
#
#   covey secret new deploy/kubernetes/cluster.secret
#   kubectl apply -k deploy/kubernetes
#   kubectl exec covey-0 -- /covey status
#
# See docs/guides/kubernetes.md for details. Set "images" below to the image that you pushed, and
# DOMAIN in statefulset.yaml. For a first operator, see setup.toml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - statefulset.yaml
  - service-nodes.yaml
  - service.yaml
  - disruption.yaml
# Every "kubectl apply" sets this number of pods, so change it here and not with "kubectl scale".
# Before you lower it, remove the nodes from the cluster.
replicas:
  - name: covey
    count: 3
images:
  - name: covey
    newName: covey
    newTag: latest
secretGenerator:
  - name: covey
    files:
      - cluster.secret
      # - operator.password
configMapGenerator:
  - name: covey-setup
    files: [setup.toml]
generatorOptions:
  # A changed file must not restart the pods. Nodes reload the secret (docs/guides/cluster.md,
  # The secret), and a restart would not apply the set-up.
  disableNameSuffixHash: true
  labels: {app.kubernetes.io/name: covey}
