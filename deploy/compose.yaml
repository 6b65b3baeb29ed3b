# Three nodes that form a cluster automatically:
#
#   docker compose -f deploy/compose.yaml up -d --build
#   docker compose -f deploy/compose.yaml exec node1 /covey status
#
# A new cluster applies setup/setup.toml, which creates the operator admin@example.com. This prints
# the password that the "password" service has generated for it:
#
#   docker compose -f deploy/compose.yaml exec node1 /covey secret password --show /secret/operator.password
#
# See docs/guides/containers.md for details. The "secret" service generates the cluster secret on
# the first run. If you have a secret store, mount a file from it on each node instead
# ([cluster] secret_file), with mode 0440 and group 65532.
version: "3.8"

x-restricted: &restricted
  image: covey
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *restricted
  restart: unless-stopped
  stop_grace_period: 30s # shutdown takes at most 20 s
  depends_on:
    secret: {condition: service_completed_successfully}
    password: {condition: service_completed_successfully}
  # Use host names, because a restarted container may get a different IP address.
  environment: &environment
    COVEY_CLUSTER_INIT: "true"
    COVEY_CLUSTER_JOIN: node1:7947,node2:7947,node3:7947
    COVEY_CLUSTER_SECRET_FILE: /secret/cluster.secret
    COVEY_CLUSTER_SETUP_FILE: /setup/setup.toml
    COVEY_LISTEN_HTTPS: ":443" # webmail
    COVEY_LISTEN_CONSOLE: ":9926" # HTTPS; publish it only on loopback

services:
  secret:
    <<: *restricted
    build:
      context: ..
      args:
        BUILDER: ${BUILDER:-golang:1.26}
    command: ["secret", "new", "/secret/cluster.secret"]
    volumes: ["secret:/secret"]
    healthcheck: {disable: true}

  password:
    <<: *restricted
    depends_on:
      secret: {condition: service_completed_successfully} # it builds the image
    command: ["secret", "password", "/secret/operator.password"]
    volumes: ["secret:/secret"]
    healthcheck: {disable: true}

  node1:
    <<: *node
    hostname: node1
    environment: {<<: *environment, COVEY_NODE_HOSTNAME: node1.example.org, COVEY_NODE_ADVERTISE: node1}
    volumes: ["node1:/var/lib/covey", "secret:/secret", "backups:/var/backups/covey", "./setup:/setup:ro,z"]
    ports: ["127.0.0.1:2525:25", "127.0.0.1:2587:587", "127.0.0.1:2110:110", "127.0.0.1:2143:143", "127.0.0.1:2993:993", "127.0.0.1:2995:995", "127.0.0.1:2443:443", "127.0.0.1:2926:9926"]

  node2:
    <<: *node
    hostname: node2
    environment: {<<: *environment, COVEY_NODE_HOSTNAME: node2.example.org, COVEY_NODE_ADVERTISE: node2}
    volumes: ["node2:/var/lib/covey", "secret:/secret", "backups:/var/backups/covey", "./setup:/setup:ro,z"]
    ports: ["127.0.0.1:3525:25", "127.0.0.1:3587:587", "127.0.0.1:3110:110", "127.0.0.1:3143:143", "127.0.0.1:3993:993", "127.0.0.1:3995:995", "127.0.0.1:3443:443", "127.0.0.1:3926:9926"]

  node3:
    <<: *node
    hostname: node3
    environment: {<<: *environment, COVEY_NODE_HOSTNAME: node3.example.org, COVEY_NODE_ADVERTISE: node3}
    volumes: ["node3:/var/lib/covey", "secret:/secret", "backups:/var/backups/covey", "./setup:/setup:ro,z"]
    ports: ["127.0.0.1:4525:25", "127.0.0.1:4587:587", "127.0.0.1:4110:110", "127.0.0.1:4143:143", "127.0.0.1:4993:993", "127.0.0.1:4995:995", "127.0.0.1:4443:443", "127.0.0.1:4926:9926"]

  # Runs one command on node1's volumes, for imports, exports and restores. It is not started
  # by "up". Do not use "run node1" for this: that container would answer to node1's name.
  admin:
    <<: *restricted
    profiles: [admin]
    command: ["status"]
    environment: {COVEY_CLUSTER_SECRET_FILE: /secret/cluster.secret}
    volumes: ["node1:/var/lib/covey", "secret:/secret", "backups:/var/backups/covey"]
    healthcheck: {disable: true}

volumes:
  # "down -v" deletes this volume too. To keep backups on another disk, replace "backups"
  # in the services with a directory that belongs to user 65532.
  backups:
  secret:
  node1:
  node2:
  node3:
