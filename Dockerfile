# Troika's container image, built from the sources: see docs/operate/containers.md.

# Any image of Debian with Cargo, a C compiler and Git can build it. One without a network has the crates, and
# sets TROIKA_DOWNLOADS to the folder that assemble.sh has filled with Debian's packages.
ARG BUILDER=docker.io/library/rust:1.95.0-bookworm
# With BASE=debian, the image has apt-get. It is then built on DEBIAN, which must not be older than the builder.
ARG BASE=scratch
ARG DEBIAN=docker.io/library/debian:bookworm-slim

FROM ${BUILDER} AS build
ARG TARGETARCH
ARG BASE
# The user and the group `rabbitmq` are 999:999. In RabbitMQ's images on Alpine, they are 100:101.
ARG RABBITMQ_IDS
WORKDIR /source
COPY . .
RUN --mount=type=cache,id=troika-crates,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,id=troika-target-${TARGETARCH},target=/source/target,sharing=locked \
    cargo build --locked --release --package troika --bin troika && \
    TROIKA_BASE="$BASE" \
    sh deploy/container/assemble.sh target/release/troika /image "${TROIKA_DOWNLOADS:-target/downloads}"

FROM ${DEBIAN} AS debian
RUN --mount=type=bind,source=deploy/container/files,target=/mnt \
    grep -v ^root: /mnt/passwd | while IFS=: read -r name _ user group _ home shell; do \
        groupadd --gid "$group" "$name" && \
        useradd --system --key SYS_UID_MAX="$user" --uid "$user" --gid "$group" \
            --home-dir "$home" --shell "$shell" "$name" || exit; \
    done
ENV SBIN_PATH=:/usr/local/sbin:/usr/sbin:/sbin

# `cargo xtask dist` builds this stage alone on `scratch`, from a binary that it gives to assemble.sh.
FROM ${BASE}
COPY --from=build /image/root/ /
# A new volume that is mounted at one of these folders gets this owner.
COPY --from=build --chown=10001:10001 /image/state/ /var/lib/
# There is no USER: the server creates its data directory in a volume of any owner, and then leaves root.
# `serve` refuses to start if nobody can log in: set TROIKA_USER and TROIKA_PASSWORD, or TROIKA_TRUST. A node that can
# join a cluster, as that of `rabbitmq-server`, starts without, since it may get its users from the others.
# RocketMQ clients sign with TROIKA_SECRET_KEY, which is optional.
ENV TROIKA_IMAGE_VOLUME=/var/lib/troika ROCKETMQ_HOME=/usr/share/troika/rocketmq
ENV TROIKA__RABBITMQ__FILE=/etc/rabbitmq TROIKA__RABBITMQ__VOLUME=/var/lib/rabbitmq
ENV PATH=/usr/local/bin:/usr/bin:/bin${SBIN_PATH}
# The server looks for troika.toml here, and RocketMQ's chart for its scripts.
WORKDIR /
VOLUME /var/lib/troika
EXPOSE 5672 61616 9876 10911 10909 8081 15672 15692 8161 61613 61614 15674 1883 15675 5552
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s CMD ["/usr/bin/troika", "status"]
ENTRYPOINT ["/usr/bin/docker-entrypoint.sh"]
CMD ["serve"]
