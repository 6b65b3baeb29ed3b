{{- $labels := merge (dict "app.kubernetes.io/name" "covey") .Values.prometheus.labels }}
{{- if .Values.prometheus.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: covey
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  # The rules expect job="covey".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {app.kubernetes.io/name: covey}
  podMetricsEndpoints:
    - port: metrics
      # The default is the pod's IP address, which changes at every restart.
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
{{- if .Values.prometheus.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: covey
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  {{- /* A copy of deploy/prometheus/alerts.yml, because a chart cannot read files outside itself. */}}
  {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
