{{- /* A pod cannot refuse to stop, and the disruption budget limits neither rollouts nor scaling.
So these Jobs query the running cluster, and Helm changes nothing if one fails. */}}

{{- define "covey.check" }}
{{- $values := .root.Values }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .name }}
  labels: {app.kubernetes.io/name: covey-check}
  annotations:
    helm.sh/hook: {{ .hooks }}
    # A failed Job stays until the next attempt, because its log has the reason.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add (int $values.check.waitSeconds) 120 }}
  template:
    metadata:
      # Not the nodes' label, which the Services, the budget and the anti-affinity select.
      labels: {app.kubernetes.io/name: covey-check}
    spec:
      restartPolicy: Never
      {{- include "covey.podSpec" .root | nindent 6 }}
      securityContext:
        {{- include "covey.podSecurity" .root | nindent 8 }}
      containers:
        - name: check
          image: {{ quote $values.image }}
          args:
            - node
            - ok-to-stop
            - --url
            - http://covey-nodes:9925
            - --max-members
            - {{ int $values.replicas | quote }}
            {{- if .optional }}
            - --if-exists
            {{- end }}
            {{- if .quorum }}
            - --wait
            - {{ int $values.check.waitSeconds }}s
            {{- else }}
            - --members-only
            {{- end }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            {{- include "covey.containerSecurity" .root | nindent 12 }}
{{- end }}

{{- if .Values.check.enabled }}
  {{- $existing := include "covey.existing" . | fromJson }}

  {{- /* There may be no cluster yet, even at an upgrade, if the installation failed. An offline render cannot tell. */}}
  {{- $optional := not $existing }}

  {{- /* A single node can never stop without an outage, and must still be able to upgrade and grow. */}}
  {{- $running := dig "spec" "replicas" .Values.replicas $existing }}
  {{- $single := or (eq (int .Values.replicas) 1) (eq (int $running) 1) }}
  {{- $quorum := and .Values.check.quorum (not $single) }}
  {{- include "covey.check" (dict "root" . "name" "covey-check" "hooks" "pre-install,pre-upgrade" "quorum" $quorum "optional" $optional) }}

  {{- /* A rollback restores the old number of pods too. It is usually a repair, so a node may be down. */}}
  {{- include "covey.check" (dict "root" . "name" "covey-check-rollback" "hooks" "pre-rollback" "quorum" false) }}
{{- end }}
