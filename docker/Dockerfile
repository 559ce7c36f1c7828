# The image of a node: only `timed`, `time-cli`, the C library and their licences.
#
# From source, with BuildKit (the buildx plugin; before Docker 23, DOCKER_BUILDKIT=1):
#   docker build --file docker/Dockerfile --tag timecoin .
# From programs that are already built, with any builder and without the Rust image:
#   docker/rootfs target/release target/image
#   docker build --tag timecoin target/image

# The stage that has the programs: `source` or `packed`.
ARG PROGRAMS=source

FROM rust:1.90-slim-bookworm AS source
# `release` builds quickly; `dist` makes smaller and faster programs.
ARG PROFILE=release
WORKDIR /source
COPY . .
# The commit for `timed --version`, since the build context has no .git directory.
ARG TIMECOIN_COMMIT
# The caches keep dependencies between builds. `touch` rebuilds our own crates: Cargo compares
# times, and would miss a file that changed during the last build.
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/source/target \
    touch protocol/src/lib.rs && \
    export CARGO_TARGET_DIR="target/$(uname -m)" && \
    cargo build --locked --profile "$PROFILE" --package timecoin-node --bins && \
    docker/rootfs "$CARGO_TARGET_DIR/$PROFILE" /image

# docker/rootfs copies this file from here on.
FROM scratch AS packed
COPY . /image

FROM ${PROGRAMS} AS programs

FROM scratch
ARG VERSION=unreleased
LABEL org.opencontainers.image.title="TimeCoin" \
      org.opencontainers.image.description="The TimeCoin node (timed) and its wallet (time-cli)" \
      org.opencontainers.image.licenses="MIT OR Apache-2.0" \
      org.opencontainers.image.version="${VERSION}"
COPY --from=programs /image/system/ /
COPY --from=programs --chown=10001:10001 /image/writable/ /
USER 10001:10001
WORKDIR /data
# Keys outlive their container even if nobody has named a volume for them.
VOLUME /keys
# Only other containers reach these addresses until a port is published. RPC requires the cookie.
ENV TIMED_NODE__DATA_DIR=/data \
    TIME_CLI_COOKIE=/data/rpc.cookie \
    TIMED_RPC__LISTEN=0.0.0.0:24101 \
    TIMED_METRICS__LISTEN=0.0.0.0:24102 \
    TIMED_WEB__LISTEN=0.0.0.0:24103
EXPOSE 24100/tcp 24100/udp 24101/tcp 24102/tcp 24103/tcp
STOPSIGNAL SIGTERM
# The start period leaves time to join the network.
HEALTHCHECK --start-period=10m --interval=10s --timeout=5s --retries=3 CMD ["timed", "healthcheck"]
ENTRYPOINT ["timed"]
CMD ["run"]
