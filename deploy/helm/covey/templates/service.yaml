# The public Service. It routes mail clients and other mail servers to any ready node.
apiVersion: v1
kind: Service
metadata:
  name: covey
  labels: {app.kubernetes.io/name: covey}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy }}
  {{- end }}
  selector: {app.kubernetes.io/name: covey}
  ports:
    - {name: smtp, port: 25, targetPort: smtp}
    - {name: submission, port: 587, targetPort: submission}
    - {name: submissions, port: 465, targetPort: submissions}
    - {name: imap, port: 143, targetPort: imap}
    - {name: imaps, port: 993, targetPort: imaps}
    - {name: pop3, port: 110, targetPort: pop3}
    - {name: pop3s, port: 995, targetPort: pop3s}
    - {name: https, port: 443, targetPort: https}
    {{- if .Values.service.manageSieve }}
    - {name: managesieve, port: 4190, targetPort: managesieve}
    {{- end }}
