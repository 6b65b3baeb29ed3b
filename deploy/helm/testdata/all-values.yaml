# Every optional part of the chart, turned on.
image: registry.example.net/covey:2
imagePullSecrets: [{name: registry}]
domain: example.net
hostname: mx.example.net
secretName: mail
replicas: 5
storage: {size: 1Ti, className: fast}
resources: {requests: {cpu: 2}, limits: {memory: 8Gi}}
zones: {label: example.net/rack, whenUnsatisfiable: DoNotSchedule}
nodeSelector: {pool: mail}
tolerations: [{key: mail, operator: Exists}]
podAnnotations: {example.net/team: mail}
service:
  annotations: {example.net/proxy: "true"}
  externalTrafficPolicy: Cluster
  proxyProtocol: [10.0.0.0/24, "fd00::/64"]
  manageSieve: true
tls:
  secretName: mail-tls
  acme: {enabled: true, email: admin@example.net, directory: "https://ca.example.net/directory"}
backup: {to: s3://mail/covey, every: 30m, credentialsSecretName: covey-s3}
setup:
  operator: root
  settings: {replicas: 5, time_zone: Europe/Berlin}
  domains: [{name: example.com}]
  accounts: [{address: alice@example.com, name: "Alice \"A\" <Ä>\\"}]
  aliases: [{address: postmaster@example.net, targets: [alice@example.com, root@example.net]}]
prometheus: {podMonitor: true, rules: true, labels: {release: monitoring}}
extraEnv:
  - {name: COVEY_LISTEN_CONSOLE, value: ":9926"}
  - {name: COVEY_LIMITS_MESSAGE_SIZE, value: 100MiB}
extraVolumes: [{name: transfer, persistentVolumeClaim: {claimName: covey-transfer}}]
extraVolumeMounts: [{name: transfer, mountPath: /transfer}]
