// Package pods tests Covey under a small stand-in for Kubernetes. It needs Linux and root, and is
// skipped unless COVEY_SCENARIOS is set.
//
// A pod is the real binary in its own network namespace and root directory. Its arguments,
// environment, mounts, user, probes and grace period come from the rendered Helm chart, as do the
// Service's ports, the disruption budget and the hook. Where versions or settings of Kubernetes
// differ, the stand-in does what is hardest for Covey: DNS answers are stale after every restart,
// fsGroup is applied at every mount, and a rollout waits only for the pod that it has just replaced.
//
// There is no API server, scheduler or kube-proxy. Resource limits and seccomp are not applied,
// mounted Secrets and ConfigMaps are not updated, and volumes are in memory.
//
// Each scenario runs in its own network, mount and PID namespaces, so the kernel removes its
// processes, mounts and links however it ends.
package pods
