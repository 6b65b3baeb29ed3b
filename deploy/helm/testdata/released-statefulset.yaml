apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: covey
  labels: {app.kubernetes.io/name: covey}
spec:
  serviceName: covey-nodes
  replicas: 3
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
    spec:
      terminationGracePeriodSeconds: 35 # 5 s of COVEY_NODE_DRAIN, then at most 20 s to shut down
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
        sysctls:
          - {name: net.ipv4.ip_unprivileged_port_start, value: "0"}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: covey}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: covey}
      containers:
        - name: covey
          image: covey
          args: [serve]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # Change this. Each pod's host name appears in MX records, EHLO and certificates,
            # so it must be public and resolve to the Service in service.yaml.
            - {name: DOMAIN, value: mail.example.org}
            - {name: COVEY_NODE_HOSTNAME, value: $(POD).$(DOMAIN)}
            # For certificates from Let's Encrypt, uncomment this once those names resolve.
            # - {name: COVEY_TLS_ACME, value: "true"}
            # Use a host name, because a restarted pod may get a different IP address.
            - {name: COVEY_NODE_ADVERTISE, value: $(POD).covey-nodes}
            # Keep serving until the Service has stopped routing clients to this pod.
            - {name: COVEY_NODE_DRAIN, value: 5s}
            - {name: COVEY_CLUSTER_INIT, value: "true"}
            # Additional pods also join through the first three. These names let the nodes
            # find each other even if every pod's address changes.
            - {name: COVEY_CLUSTER_JOIN, value: "covey-0.covey-nodes:7947,covey-1.covey-nodes:7947,covey-2.covey-nodes:7947"}
            - {name: COVEY_CLUSTER_SECRET_FILE, value: /secret/cluster.secret}
            # The probes connect from outside the pod.
            - {name: COVEY_LISTEN_METRICS, value: ":9925"}
            # Webmail.
            - {name: COVEY_LISTEN_HTTPS, value: ":443"}
            # The admin console: kubectl port-forward covey-0 9926
            - {name: COVEY_LISTEN_CONSOLE, value: "127.0.0.1:9926"}
            # For ManageSieve, uncomment this and its port in service.yaml.
            # - {name: COVEY_LISTEN_MANAGESIEVE, value: ":4190"}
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
          # Allow half an hour to start: a node may be waiting for its peers or
          # recovering a large log after a crash.
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2 # within the 5 s of COVEY_NODE_DRAIN
          resources:
            requests: {cpu: 500m, memory: 512Mi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/covey}
            - {name: secret, mountPath: /secret, readOnly: true}
            # For imports and exports of files, uncomment this and its volume below.
            # - {name: transfer, mountPath: /transfer}
      volumes:
        - name: secret
          secret: {secretName: covey, defaultMode: 0440}
        # - {name: transfer, persistentVolumeClaim: {claimName: covey-transfer}} # ReadWriteMany
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}
