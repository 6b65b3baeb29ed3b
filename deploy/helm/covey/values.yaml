# See docs/guides/kubernetes.md. The objects have fixed names, so install one release per namespace.

# The image that you built and pushed, with its tag.
image: covey:latest
imagePullSecrets: [] # such as [{name: registry}]

# The first mail domain: the part of an address after the @.
domain: example.org

# The public name of the Service. If empty, mail.DOMAIN. The pods are named covey-0.HOSTNAME and
# so on. These names appear in MX records, EHLO and certificates.
hostname: ""

# An existing Secret, which is mounted at /secret. Its keys are:
#   cluster.secret     from "covey secret new"
#   operator.password  the first operator's password or its hash; only a new cluster needs it
#   backup.key, AWS_*  see "backup" below
secretName: covey

# The number of pods: 1, or 3 or more. Before you lower it, remove the nodes from the cluster.
replicas: 3

# Each pod's volume. Kubernetes does not allow these to change after the installation.
storage:
  size: 50Gi
  className: "" # if empty, the default class

resources:
  requests: {cpu: 500m, memory: 512Mi}
  limits: {memory: 2Gi}

zones:
  # The hosts' label for their zone. Kubernetes 1.35 and later copy this one to the pods, and Covey
  # reads it there. A pod without the label has no zone.
  label: topology.kubernetes.io/zone
  # DoNotSchedule leaves a pod pending if it would make the zones uneven.
  whenUnsatisfiable: ScheduleAnyway

# If false, pods may share a host, and then fail together. Use that only to try Covey out.
onePodPerHost: true
nodeSelector: {}
tolerations: []
podAnnotations: {}

service:
  type: LoadBalancer
  annotations: {}
  # Covey needs the clients' addresses for SPF and to throttle logins. Local preserves them, unless
  # the load balancer is a proxy.
  externalTrafficPolicy: Local
  # For a proxy, turn on its PROXY protocol and list the networks (CIDR) that it connects from.
  # Any host in them can claim any client address.
  proxyProtocol: []
  # Serve ManageSieve on port 4190.
  manageSieve: false

# Without a Secret or ACME, the pods use self-signed certificates.
tls:
  # A Secret of type kubernetes.io/tls for HOSTNAME and *.HOSTNAME. Renewals need no restart.
  secretName: ""
  acme:
    # Setting this agrees to the CA's terms of service.
    enabled: false
    email: ""
    directory: "" # if empty, Let's Encrypt

# Scheduled backups, which are part of the set-up below. They are encrypted with backup.key.
backup:
  to: "" # s3://BUCKET/PREFIX
  every: 1h
  # The Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, if needed, AWS_ENDPOINT_URL,
  # AWS_REGION and AWS_SESSION_TOKEN. If empty, the one in secretName.
  credentialsSecretName: ""

# The declared set-up, with the keys of a file for "covey apply". A new cluster applies it once.
# After a later change, run: kubectl exec covey-0 -- /covey apply /setup/setup.toml
setup:
  # The first operator is this name at the domain above, and receives postmaster's mail.
  # If empty, there is none.
  operator: admin
  settings: {} # such as {time_zone: Europe/Berlin}
  domains: [] # such as [{name: example.net}]
  accounts: [] # such as [{address: alice@example.org, password_file: /secret/alice.password}]
  aliases: [] # such as [{address: info@example.org, targets: [alice@example.org]}]

# These need the Prometheus Operator.
prometheus:
  podMonitor: false
  rules: false
  labels: {} # the labels by which your Prometheus selects monitors and rules

# Before an upgrade, a rollback or an adoption, a Job checks that the cluster has no more members
# than "replicas".
check:
  enabled: true
  # Before an upgrade or an adoption, also require that the cluster can lose a node.
  # Turn this off for an upgrade that repairs the cluster.
  quorum: true
  # How long to wait for that. The Job gets two more minutes to start.
  waitSeconds: 120

# Any setting in docs/reference/configuration.md, such as
# [{name: COVEY_LIMITS_MESSAGE_SIZE, value: 100MiB}]. An entry replaces the chart's own of that name.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
