#!/bin/sh
# Creates a builder image for the Dockerfile from the local Go installation,
# module cache and shell, for machines that cannot reach a registry:
#
#   test/containers/builder.sh covey-builder
#   docker build --build-arg BUILDER=covey-builder -t covey .
set -eu
name=${1:?usage: builder.sh IMAGE}
goroot=$(go env GOROOT)
gomod=$(go env GOMODCACHE)
# The image cannot download modules, so fetch them now. Run this inside the repository.
go mod download
# Shared libraries needed by the shell and mkdir.
libs=$(ldd "$(readlink -f /bin/sh)" "$(command -v mkdir)" | grep -o '/[^ )]*' | grep -v ':$' | sort -u)
tar -C / -chf - --transform "s,^${goroot#/},usr/local/go," --transform "s,^${gomod#/},go/pkg/mod," \
  --transform 's,^usr/bin/,bin/,' --exclude="${gomod#/}/cache/vcs" \
  "${goroot#/}" "${gomod#/}" bin/sh "$(command -v mkdir | cut -c2-)" $(printf '%s\n' $libs | cut -c2-) |
  docker import -c 'ENV PATH=/usr/local/go/bin:/bin GOPATH=/go HOME=/ TMPDIR=/ GOTOOLCHAIN=local GOPROXY=off GOFLAGS=-buildvcs=false' - "$name" >/dev/null
