// Package containers tests the container files in deploy. It always validates the manifests against
// the Kubernetes schemas. If COVEY_CONTAINERS is set and a Docker engine is available, it also
// brings up the compose file.
//
// builder.sh creates the Dockerfile's builder image from the local Go installation, so that no
// registry is needed.
package containers
