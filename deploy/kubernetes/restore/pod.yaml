# Restores a backup into the first pod's volume, before the StatefulSet is created. Set the image
# and the bucket below. See docs/guides/kubernetes.md.
apiVersion: v1
kind: Pod
metadata:
  name: covey-restore
spec:
  restartPolicy: Never
  enableServiceLinks: false
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: covey
      image: covey
      args: [restore, --from, "s3://BUCKET/PREFIX", --key-file, /key/backup.key]
      envFrom:
        - secretRef: {name: covey-s3}
      resources:
        requests: {cpu: 500m, memory: 512Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /var/lib/covey}
        - {name: key, mountPath: /key, readOnly: true}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data-covey-0}
    - name: key
      secret: {secretName: covey-backup-key, defaultMode: 0440}
