# A quorum needs two of three replicas, so drain only one host at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: covey
  labels: {app.kubernetes.io/name: covey}
spec:
  {{- if eq (int .Values.replicas) 1 }}
  # Evicting the only pod would stop all mail. Delete it when that suits you.
  maxUnavailable: 0
  {{- else }}
  maxUnavailable: 1
  {{- end }}
  selector:
    matchLabels: {app.kubernetes.io/name: covey}
