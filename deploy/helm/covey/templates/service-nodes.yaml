# Headless Service that lets the nodes resolve each other, even before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: covey-nodes
  labels: {app.kubernetes.io/name: covey}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: covey}
  ports:
    - {name: peer, port: 7947, targetPort: peer}
    - {name: gossip-tcp, port: 7946, targetPort: gossip-tcp}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
