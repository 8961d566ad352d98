# The image contains only a static binary, CA certificates, and a BusyBox shell with
# wget and nslookup for health checks. The targets differ in where the binary comes from:
#
#   docker build -t portolan.invalid/portolan .    compiles it in a container
#   --target prebuilt                              copies dist/portolan, as `just image` does
#   --target release                               copies each platform's binary from dist/image,
#                                                  as scripts/release-image does
#
# Each base image is a build argument, so that you can use a mirror or build without a
# registry. This file must also work with Docker's classic builder.
ARG BUSYBOX_IMAGE=docker.io/library/busybox:1.37-musl
ARG CERTIFICATES_IMAGE=docker.io/library/alpine:3.22
# This image needs Cargo, cc, and a static musl or glibc 2.36 or later. With the default,
# the binary is linked statically with glibc, whereas that of a release has musl.
# Rust's Alpine images do not exist for 32-bit Arm.
ARG RUST_IMAGE=docker.io/library/rust:1.100-slim-bookworm

FROM ${CERTIFICATES_IMAGE} AS certificates

# This stage collects the files of the image, except the Portolan binary. The BusyBox
# applets are links to one program, and no file is setuid or setgid.
FROM ${BUSYBOX_IMAGE} AS files
COPY deploy/image/etc /image/etc
COPY NOTICE /image/usr/share/doc/portolan/NOTICE
COPY --from=certificates /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ca-certificates.crt
RUN ["/bin/busybox", "sh", "-c", "set -e; \
    /bin/busybox mkdir -p /image/bin /image/etc/traefik/external-enabled /image/var/lib /state; \
    /bin/busybox cp /bin/busybox /image/bin/busybox; \
    for applet in sh wget nslookup; do /bin/busybox ln -s busybox /image/bin/$applet; done; \
    /bin/busybox chown -R 0:0 /image; \
    /bin/busybox chmod -R u=rwX,go=rX /image; \
    /bin/busybox chmod 755 /image/bin/busybox"]

# This stage is the image without the binary. Portolan starts as root, joins the group
# of the Docker socket and then switches to user 1000. You can also start it with `user:
# "1000:1000"`.
FROM scratch AS base
COPY --from=files /image /
# A named volume that is mounted at the state directory takes over its owner.
COPY --from=files --chown=1000:1000 /state /var/lib/portolan
ENV PATH=/bin STATE_DIRECTORY=/var/lib/portolan
# Joyride's image serves /version on this port.
ENV COREDNS_VERSION_PORT=8081
# Portolan looks for a Corefile in the working directory.
WORKDIR /etc/coredns
EXPOSE 54/udp 54/tcp 5454/tcp 8080/tcp 8081/tcp 9153/tcp 7946/udp 7946/tcp 8889/udp
ENTRYPOINT ["/bin/portolan"]
HEALTHCHECK --interval=5s --timeout=3s --start-period=5s --retries=3 CMD ["/bin/portolan", "health"]
ARG VERSION=unknown
ARG REVISION=unknown
ARG BUILD_TIME=unknown
LABEL org.opencontainers.image.title="Portolan" \
    org.opencontainers.image.description="A DNS server for container hosts" \
    org.opencontainers.image.licenses="MIT OR Apache-2.0" \
    org.opencontainers.image.version="${VERSION}" \
    org.opencontainers.image.revision="${REVISION}" \
    org.opencontainers.image.created="${BUILD_TIME}"

# The classic builder runs these two stages even if they are not the target, so they must
# work without `dist`. A pattern may match nothing, and then the placeholder stays.
FROM base AS prebuilt
COPY scripts/image/placeholder/portolan dist/portola[n] /bin/

FROM base AS release
ARG TARGETPLATFORM
COPY scripts/image/placeholder/portolan dist/image/${TARGETPLATFORM}/portola[n] /bin/

FROM ${RUST_IMAGE} AS sources
COPY scripts/image/skeleton /make-skeleton
WORKDIR /source
COPY Cargo.toml Cargo.lock Corefile.example ./
COPY .cargo/quick.toml .cargo/
COPY deploy/home/Corefile deploy/home/
COPY crates crates
COPY src src
RUN sh /make-skeleton /skeleton

# The dependencies are compiled first, for a workspace without code, so their layer is
# reused until a manifest changes. The classic builder has no cache mounts.
FROM ${RUST_IMAGE} AS build
# One of Portolan's crates needs up to 1.25 GiB to compile, and two dependencies together less.
# By default, the cores and the memory decide how many compilers run at once.
ARG JOBS
COPY scripts/image/jobs /count-jobs
# The compiler's allocator would keep the memory of the analysis while it optimizes.
ENV MALLOC_CONF=dirty_decay_ms:0,muzzy_decay_ms:0
WORKDIR /source
COPY --from=sources /skeleton .
RUN cargo build --config .cargo/quick.toml --profile image --locked --jobs "${JOBS:-$(sh /count-jobs 700)}"
COPY --from=sources /source .
ARG REVISION=unknown
ARG BUILD_TIME=unknown
# The toolchain's own target is right even where a 64-bit kernel runs a 32-bit system.
RUN PORTOLAN_REVISION="${REVISION}" PORTOLAN_BUILD_TIME="${BUILD_TIME}" \
    cargo rustc --config .cargo/quick.toml --profile image --locked --jobs "${JOBS:-$(sh /count-jobs 1400)}" --bin portolan \
    -- -C target-feature=+crt-static -C link-arg=-Wl,-z,pack-relative-relocs

FROM base
COPY --from=build /source/target/image/portolan /bin/portolan
