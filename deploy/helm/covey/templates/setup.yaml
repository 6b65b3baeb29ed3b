# The pods have no checksum of this file, because a restart would not apply it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: covey-setup
  labels: {app.kubernetes.io/name: covey}
data:
  setup.toml: |
    {{- include "covey.setup" . | nindent 4 }}
