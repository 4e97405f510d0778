# Builds the same image as deploy/package, with only Docker: docker build -t meridian .
# Podman and Buildah need --format docker to keep the health check.
ARG GO_IMAGE=golang:1.27.5
FROM $GO_IMAGE AS build
WORKDIR /src
COPY . .
RUN bash deploy/packaging/compile /image/usr/bin/meridian && \
    install -D -m 0644 LICENSE /image/usr/share/doc/meridian/LICENSE && \
    bash deploy/packaging/licenses >/image/usr/share/doc/meridian/THIRD_PARTY_LICENSES && \
    install -d -m 0700 -o 65532 -g 65532 /image/data /image/data/backups && \
    install -d -m 1777 /image/tmp && \
    install -d /image/etc && \
    echo meridian:x:65532: >/image/etc/group && \
    echo meridian:x:65532:65532::/data:/sbin/nologin >/image/etc/passwd

FROM scratch
COPY --from=build /image/ /
LABEL org.opencontainers.image.title=meridian org.opencontainers.image.licenses=Apache-2.0
ENV PATH=/usr/bin HOME=/data MERIDIAN_DIR=/data
USER 65532:65532
WORKDIR /data
EXPOSE 9410 9411 9412
HEALTHCHECK --interval=10s --timeout=5s --start-period=1m --retries=3 CMD ["/usr/bin/meridian", "health", "--ready"]
ENTRYPOINT ["/usr/bin/meridian"]
