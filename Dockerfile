# Builds the image for one Covey node. BUILDER is an image with Go. Without access to a
# registry, use any local image that has a shell and the Go toolchain.
ARG BUILDER=golang:1.26
FROM ${BUILDER} AS build
ARG VERSION=dev
ENV CGO_ENABLED=0
WORKDIR /src
COPY . .
RUN go build -trimpath -ldflags "-s -w -X main.version=${VERSION}" -o /out/ ./cmd/covey ./cmd/covey-deliver && mkdir -m 0700 /out/data
RUN go run -trimpath ./cmd/internal/notices ./cmd/covey ./cmd/covey-deliver >/out/THIRD-PARTY-NOTICES
# The binary falls back to its own root certificates only if the image has none at all. With these, a
# private authority can be mounted into /etc/ssl/certs without hiding the public ones.
RUN mkdir /out/certs && if [ -f /etc/ssl/certs/ca-certificates.crt ]; then cp /etc/ssl/certs/ca-certificates.crt /out/certs/; fi

FROM scratch
COPY --from=build /out/covey /covey
COPY --from=build /out/certs /etc/ssl/certs
# The delivery agent is a static binary that can be copied into an MTA's image.
COPY --from=build /out/covey-deliver /covey-deliver
COPY --from=build /out/THIRD-PARTY-NOTICES /usr/share/doc/covey/THIRD-PARTY-NOTICES
COPY --from=build --chown=65532:65532 /out/data /var/lib/covey
# Mount points for the cluster secret and for backups. A new volume takes their owner.
COPY --from=build --chown=65532:65532 /out/data /secret
COPY --from=build --chown=65532:65532 /out/data /var/backups/covey
# Temporary files go to the data directory, so the root file system can be read-only.
ENV TMPDIR=/var/lib/covey SQLITE_TMPDIR=/var/lib/covey COVEY_NODE_DATA=/var/lib/covey
USER 65532:65532
VOLUME /var/lib/covey
# Mail, web, metrics, console, gossip and traffic between nodes.
EXPOSE 25 587 465 143 993 110 995 4190 80 443 24 9925 9926 7946 7946/udp 7947
# Check liveness, not readiness: a node that is waiting for its peers must not be restarted.
HEALTHCHECK --interval=5s --timeout=5s --start-period=60s --retries=3 CMD ["/covey", "health", "--alive"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/covey"]
CMD ["serve"]
