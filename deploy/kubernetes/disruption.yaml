# A quorum needs two of three replicas, so drain only one host at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: covey
  labels: {app.kubernetes.io/name: covey}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: covey}
