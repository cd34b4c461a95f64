# container.sh OPTION...: runs guide.sh with these options for podman, and logs in to its server.
set -eu
options=("$@")
podman() { command podman "${options[@]}" "$@"; }
ip link set lo up
mkdir -p /var/lib/cni
mount -t tmpfs tmpfs /var/lib/cni
export CONTAINERS_CONF="$PWD/containers.conf"
# A machine may forbid the limits that podman sets by default.
printf '[containers]\ndefault_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]\n' > containers.conf
if ! { ip link add probe type bridge && iptables --table nat --list; } > /dev/null 2>&1; then
    echo "this kernel has no bridges or no NAT, so the container's ports are used without --publish"
    echo 'netns = "host"' >> containers.conf
fi
trap 'podman rm --all --force --time 10 > /dev/null; wait; podman system prune --all --volumes --force > /dev/null' EXIT

. ./guide.sh > guide.log 2>&1 &
python3 - <<'END' || { cat guide.log; exit 1; }
import base64, socket, time, urllib.request

login = "Basic " + base64.b64encode("ops:…".encode()).decode()
request = urllib.request.Request("http://127.0.0.1:15672/api/whoami", headers={"Authorization": login})
deadline = time.monotonic() + 900
while True:
    try:
        assert b"administrator" in urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=900).read()
        break
    except OSError:
        if time.monotonic() > deadline:
            raise
        time.sleep(0.2)
with socket.create_connection(("127.0.0.1", 5672), 900) as amqp:
    amqp.sendall(b"AMQP\0\0\x09\x01")
    assert amqp.recv(1) == b"\x01", "no frame of AMQP"
with socket.create_connection(("127.0.0.1", 61616), 900) as openwire:
    assert b"ActiveMQ" in openwire.recv(13, socket.MSG_WAITALL), "no greeting of OpenWire"
END
