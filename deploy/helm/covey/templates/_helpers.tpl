{{/* The public name of the Service, and the parent of the pods' host names. */}}
{{- define "covey.hostname" -}}
{{ .Values.hostname | default (printf "mail.%s" .Values.domain) }}
{{- end }}

{{/* The StatefulSet that is already in the namespace, as JSON. It is empty without a cluster to query. */}}
{{- define "covey.existing" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace "covey" | toJson }}
{{- end }}

{{/* Fails for values that the schema cannot check, or if its validation was skipped. */}}
{{- define "covey.validate" }}
  {{- if eq (int .Values.replicas) 2 }}
    {{- fail "replicas must be 1, or 3 or more: two pods are a pair, which needs a person to take over when one fails" }}
  {{- end }}
  {{- /* A forgotten value must not rename the pods, because MX records and certificates have their names. */}}
  {{- $existing := include "covey.existing" . | fromJson }}
  {{- $hostname := include "covey.hostname" . }}
  {{- range dig "spec" "template" "spec" "containers" list $existing }}
    {{- range .env }}
      {{- $renamed := and (eq .name "DOMAIN") (ne (toString .value) $hostname) }}
      {{- if and $renamed (not $.Values.hostname) }}
        {{- fail (printf "the pods have host names under %s, and these values would move them to %s: set hostname to the one that you want" .value $hostname) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{/* What the "restricted" pod security level requires of a pod. */}}
{{- define "covey.podSecurity" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* What it requires of a container. */}}
{{- define "covey.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* The part of a pod's spec that the nodes and the check share. */}}
{{- define "covey.podSpec" -}}
enableServiceLinks: false
automountServiceAccountToken: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
