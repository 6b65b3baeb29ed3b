{{- include "covey.validate" . -}}
# The name, selector, serviceName, podManagementPolicy and volumeClaimTemplates cannot change in an
# existing StatefulSet. They must stay those of the plain manifests, so that the chart can adopt it.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: covey
  labels: {app.kubernetes.io/name: covey}
spec:
  serviceName: covey-nodes
  replicas: {{ int .Values.replicas }}
  # Start all pods together. A node creates the cluster only after the others have
  # confirmed that they do not already belong to one.
  podManagementPolicy: Parallel
  # A ready node has caught up, but leadership moves back to it slightly later.
  minReadySeconds: 15
  selector:
    matchLabels: {app.kubernetes.io/name: covey}
  template:
    metadata:
      labels: {app.kubernetes.io/name: covey}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 35 # 5 s of COVEY_NODE_DRAIN, then at most 20 s to shut down
      {{- include "covey.podSpec" . | nindent 6 }}
      securityContext:
        {{- include "covey.podSecurity" . | nindent 8 }}
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        sysctls:
          - {name: net.ipv4.ip_unprivileged_port_start, value: "0"}
      {{- if .Values.onePodPerHost }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: covey}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: {{ quote .Values.zones.label }}
          whenUnsatisfiable: {{ .Values.zones.whenUnsatisfiable }}
          labelSelector:
            matchLabels: {app.kubernetes.io/name: covey}
      containers:
        - name: covey
          image: {{ quote .Values.image }}
          args: [serve]
          env:
            {{- include "covey.env" . | nindent 12 }}
          ports:
            - {name: smtp, containerPort: 25}
            - {name: submission, containerPort: 587}
            - {name: submissions, containerPort: 465}
            - {name: imap, containerPort: 143}
            - {name: imaps, containerPort: 993}
            - {name: pop3, containerPort: 110}
            - {name: pop3s, containerPort: 995}
            - {name: https, containerPort: 443}
            - {name: managesieve, containerPort: 4190}
            - {name: metrics, containerPort: 9925}
            - {name: gossip-tcp, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: peer, containerPort: 7947}
          # Older images do not respond while they wait for peers or recover a large log.
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The disruption budget counts ready pods, so a pod is ready only if its replicas are current.
          readinessProbe:
            httpGet: {path: "/readyz?replicas", port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2 # within the 5 s of COVEY_NODE_DRAIN
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- include "covey.containerSecurity" . | nindent 12 }}
          # No subPath: Kubernetes would not update the files, and the node reloads them.
          volumeMounts:
            - {name: data, mountPath: /var/lib/covey}
            - {name: secret, mountPath: /secret, readOnly: true}
            - {name: setup, mountPath: /setup, readOnly: true}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: secret
          secret: {secretName: {{ quote .Values.secretName }}, defaultMode: 0440}
        - name: setup
          configMap: {name: covey-setup}
        {{- with .Values.tls.secretName }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
