"""The image's variants, built as the manual says. Debian stays intact, and a cluster runs after `apt-get install`."""

import os
from pathlib import Path

from checkout import BUILDER, PAGE, make_copying_builder
from clusters import check_cluster
from stage import IMAGE, IS_DOCKER, ROOT, Compose, block, sh

DEBIAN, VARIANT = "docker.io/library/debian:bookworm-slim", f"{IMAGE}-debian"
FORMAT = "" if IS_DOCKER else "--format docker"
# Each line of its output must also be in that of the variant.
SURVEY = """cat /etc/passwd /etc/group
    stat -c '%N %F %a %u:%g' /bin /lib /sbin /bin/sh /etc /root /tmp /usr/bin /usr/local/bin /var/lib /var/log"""
DOCKERFILE = f"""FROM {VARIANT}
RUN apt-get update && apt-get install --yes curl jq
COPY --chown=rabbitmq:rabbitmq --chmod=0400 cookie /var/lib/rabbitmq/.erlang.cookie
"""
COMPOSE = """
x-node: &node {image: localhost/node, environment: {TROIKA_TRUST: private}}
services:
  one: {<<: *node, hostname: one, ports: ["5672:5672"]}
  two: {<<: *node, hostname: two, ports: ["5673:5672"], user: rabbitmq}
"""


def build(mark):
    options = f"{FORMAT} --build-arg BUILDER={BUILDER}"
    sh(block(PAGE, mark).replace("docker build", f"docker build {options}"), cwd=ROOT)


def build_variant():
    sh(["docker", "import", os.environ["TROIKA_DEBIAN"], DEBIAN])
    make_copying_builder()
    build("debian")


def output(image, script):
    # With a health check, podman would complain that there is no systemd.
    options = ["--rm", "--no-healthcheck", "--network=none", "--entrypoint=/bin/sh"]
    return sh(["docker", "run", *options, image, "-ec", script])


def run():
    build_variant()
    changed = set(output(DEBIAN, SURVEY).splitlines()) - set(output(VARIANT, SURVEY).splitlines())
    assert not changed, changed
    said = output(VARIANT, "dpkg --verify; pwck -rq; grpck -r; gosu rabbitmq id -u")
    assert said == "999\n", said
    build("alpine")
    said = output(f"{IMAGE}-alpine", "su-exec rabbitmq id")
    assert said.startswith("uid=100(rabbitmq) gid=101(rabbitmq)"), said
    for name, text in {"Dockerfile": DOCKERFILE, "cookie": "biscuit", "compose.yaml": COMPOSE}.items():
        Path(name).write_text(text)
    sh(f"docker build {FORMAT} --tag localhost/node .")
    nodes = Compose().up()
    for node in nodes.values():
        node.wait_until_healthy()
    nodes["two"].execute("rabbitmqctl join_cluster rabbit@one")
    check_cluster(list(nodes.values()), {})
    asked = "curl -s -u guest:guest http://two:15672/api/nodes | jq length"
    nodes["one"].until(lambda: nodes["one"].execute(asked) == "2\n")
