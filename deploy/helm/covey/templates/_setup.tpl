{{/* The keys of a TOML table. JSON writes strings, numbers, booleans and lists as TOML does, whereas
toToml would write the number 5 from a values file as 5.0. */}}
{{- define "covey.table" }}
{{- range $key, $value := . }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}

{{/* The file for "covey apply". An entry in the values takes precedence over the chart's own. */}}
{{- define "covey.setup" }}
{{- $setup := .Values.setup }}
{{- $declared := list }}
{{- range concat $setup.domains $setup.accounts $setup.aliases }}
  {{- $declared = append $declared (lower (.address | default .name)) }}
{{- end }}

{{- $settings := deepCopy $setup.settings }}
{{- if not (hasKey $settings "client_hostname") }}
  {{- $_ := set $settings "client_hostname" (include "covey.hostname" .) }}
{{- end }}

{{- $domains := $setup.domains }}
{{- if not (has .Values.domain $declared) }}
  {{- $domains = prepend $domains (dict "name" .Values.domain) }}
{{- end }}

{{- $accounts := $setup.accounts }}
{{- $aliases := $setup.aliases }}
{{- if $setup.operator }}
  {{- $operator := printf "%s@%s" $setup.operator .Values.domain }}
  {{- if has $operator $declared }}
    {{- fail (printf "%s is the first operator and is also declared under setup: remove that entry, or set setup.operator to \"\"" $operator) }}
  {{- end }}
  {{- $accounts = prepend $accounts (dict "address" $operator "password_file" "/secret/operator.password" "role" "operator") }}
  {{- $postmaster := printf "postmaster@%s" .Values.domain }}
  {{- if not (has $postmaster (append $declared $operator)) }}
    {{- $aliases = prepend $aliases (dict "address" $postmaster "targets" (list $operator)) }}
  {{- end }}
{{- end -}}

[settings]
{{- include "covey.table" $settings }}
{{- range $domains }}

[[domain]]
{{- include "covey.table" . }}
{{- end }}
{{- range $accounts }}

[[account]]
{{- include "covey.table" . }}
{{- end }}
{{- range $aliases }}

[[alias]]
{{- include "covey.table" . }}
{{- end }}
{{- if .Values.backup.to }}

[backup]
{{- include "covey.table" (dict "to" .Values.backup.to "key_file" "/secret/backup.key" "every" .Values.backup.every) }}
{{- end }}
{{- end }}
