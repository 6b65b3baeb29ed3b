{{/* The chart's own variables. $(NAME) expands only if NAME comes earlier in the list. */}}
{{- define "covey.defaultEnv" -}}
- name: POD
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- {name: DOMAIN, value: {{ include "covey.hostname" . | quote }}}
- {name: COVEY_NODE_HOSTNAME, value: $(POD).$(DOMAIN)}
# A host name, because a restarted pod may get a different IP address.
- {name: COVEY_NODE_ADVERTISE, value: $(POD).covey-nodes}
# A pod that has lost its volume replaces the member that had its name.
- {name: COVEY_NODE_STABLE_NAME, value: "true"}
- name: COVEY_NODE_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.zones.label }}']"}}
# Keep serving until the Service has stopped routing clients to this pod.
- {name: COVEY_NODE_DRAIN, value: 5s}
- {name: COVEY_CLUSTER_INIT, value: "true"}
# A new cluster waits for every address in this list. More pods join through the first three, so
# that scaling restarts no pod.
{{- if eq (int .Values.replicas) 1 }}
- {name: COVEY_CLUSTER_JOIN, value: "covey-0.covey-nodes:7947"}
{{- else }}
- {name: COVEY_CLUSTER_JOIN, value: "covey-0.covey-nodes:7947,covey-1.covey-nodes:7947,covey-2.covey-nodes:7947"}
{{- end }}
- {name: COVEY_CLUSTER_SECRET_FILE, value: /secret/cluster.secret}
- {name: COVEY_CLUSTER_SETUP_FILE, value: /setup/setup.toml}
# The probes connect from outside the pod.
- {name: COVEY_LISTEN_METRICS, value: ":9925"}
- {name: COVEY_LISTEN_HTTPS, value: ":443"}
- {name: COVEY_LISTEN_CONSOLE, value: "127.0.0.1:9926"}
{{- if .Values.service.manageSieve }}
- {name: COVEY_LISTEN_MANAGESIEVE, value: ":4190"}
{{- end }}
{{- with .Values.service.proxyProtocol }}
- {name: COVEY_LISTEN_PROXY_PROTOCOL, value: {{ join "," . | quote }}}
{{- end }}
{{- if .Values.tls.secretName }}
- {name: COVEY_TLS_CERT, value: /tls/tls.crt}
- {name: COVEY_TLS_KEY, value: /tls/tls.key}
{{- end }}
{{- if .Values.tls.acme.enabled }}
- {name: COVEY_TLS_ACME, value: "true"}
{{- with .Values.tls.acme.email }}
- {name: COVEY_TLS_ACME_EMAIL, value: {{ quote . }}}
{{- end }}
{{- with .Values.tls.acme.directory }}
- {name: COVEY_TLS_ACME_DIRECTORY, value: {{ quote . }}}
{{- end }}
{{- end }}
{{- if or .Values.backup.to .Values.backup.credentialsSecretName }}
# Named keys, because envFrom would also put the cluster secret in the environment.
{{- $secret := .Values.backup.credentialsSecretName | default .Values.secretName }}
{{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" "AWS_SESSION_TOKEN" "AWS_REGION" "AWS_ENDPOINT_URL" }}
- name: {{ . }}
  valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: {{ . }}, optional: true}}
{{- end }}
{{- end }}
{{- end }}

{{/* Those variables, then extraEnv. Server-side apply rejects a name that appears twice. */}}
{{- define "covey.env" }}
  {{- $names := list }}
  {{- $byName := dict }}
  {{- $defaults := include "covey.defaultEnv" . | fromYamlArray }}
  {{- range concat $defaults .Values.extraEnv }}
    {{- $names = append $names .name }}
    {{- $_ := set $byName .name . }}
  {{- end }}
  {{- $env := list }}
  {{- range uniq $names }}
    {{- $env = append $env (get $byName .) }}
  {{- end }}
  {{- toYaml $env }}
{{- end }}
