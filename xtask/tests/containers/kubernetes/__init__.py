"""Kubernetes for a trial: `with kubernetes.running() as cluster`, and then `kubectl` and `helm` work.

    helm, kubectl ──▶ API server, etcd ◀── controller manager      the real programs
                           ▲
                        kubelet.py ──▶ podman                      stand-ins
                        network.py: addresses, services, DNS

The other machine reaches pods and services, by their names too. `kubectl exec` goes to podman directly.

Caveats: there is one machine and no scheduler. Nothing enforces affinities or network policies. A claim is a folder.
"""

import contextlib
import http.client
import json
import os
import shutil
import ssl
import subprocess
import threading
from pathlib import Path

import yaml

from stage import HOST, IMAGE, Container, sh, until

from .kubelet import NODE, Kubelet
from .network import SERVICES, Network

NAMESPACE = "shop"
# The manual's name for the image.
REPOSITORY = "registry.example.com/troika"
PORT, TOKEN = 6443, "trial"
CONTROLLERS = ("statefulset,deployment,replicaset,endpointslice,disruption,serviceaccount,garbagecollector,"
               "pvc-protection,job,cronjob")
KUBECTL = """#!/bin/sh
[ "$1 $3" != "exec --" ] || { pod=$2; shift 3; exec podman exec "$pod" "$@"; }
exec REAL "$@"
"""


class Cluster:
    def __init__(self):
        self.context = ssl.create_default_context(cafile="kubernetes/api.crt")
        self.kubelet = None

    def open(self, path, method="GET", body=None):
        connection = http.client.HTTPSConnection("127.0.0.1", PORT, context=self.context)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
        connection.request(method, path, body and json.dumps(body), headers)
        return connection.getresponse()

    def call(self, path, method="GET", body=None):
        with self.open(path, method, body) as answer:
            data = answer.read()
        assert answer.status < 400, f"{method} {path}: {data}"
        return json.loads(data)

    def watch(self, path, changed=lambda: None):
        """The objects of a kind by their names, which a thread keeps up to date."""
        objects, answer = {}, self.open(f"{path}?watch=1&timeoutSeconds=86400")

        def follow():
            for event in map(json.loads, answer):
                name = event["object"]["metadata"]["name"]
                objects[name] = event["object"]
                if event["type"] == "DELETED":
                    del objects[name]
                changed()
        threading.Thread(target=follow, daemon=True).start()
        return objects

    def restrict(self):
        """From now on, the API server refuses pods that do not meet the standard `restricted`."""
        sh(f"kubectl label namespace {NAMESPACE} pod-security.kubernetes.io/enforce=restricted")

    def until(self, attempt):
        """Like `until`, but it fails at once if a container has crashed, or a probe or hook has failed."""
        def without_problems():
            if self.kubelet.problems:
                raise RuntimeError("\n".join(self.kubelet.problems))
            return attempt()
        return until(without_problems)

    def wait_for(self, name, kind="statefulsets"):
        """Until all pods of the present template are ready."""
        def is_complete():
            found = self.call(f"/apis/apps/v1/namespaces/{NAMESPACE}/{kind}/{name}")
            status = found["status"]
            counts = {status.get(key) for key in ("replicas", "updatedReplicas", "readyReplicas")}
            is_deleting = any("deletionTimestamp" in pod["metadata"] for pod in self.pods().values())
            is_known = status.get("observedGeneration") == found["metadata"]["generation"]
            return is_known and counts == {found["spec"]["replicas"]} and not is_deleting
        self.until(is_complete)

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.call(f"/api/v1/namespaces/{NAMESPACE}/pods")["items"]}

    def identities(self):
        """A pod that replaces another has a new one."""
        return {pod["metadata"]["uid"] for pod in self.pods().values()}

    def replace(self, *pods):
        """Deletes these pods at once, and waits until they are ready again."""
        sh(["kubectl", "delete", "pod", *pods])
        self.until(lambda: all(self.kubelet.is_ready(pod) for pod in pods))

    def wait_for_members(self, pod, count):
        """Until all have their vote, and one of them may fail."""
        self.until(lambda: Container(pod).execute(
            f"rabbitmqctl await_online_nodes {count} -t 1; rabbitmq-upgrade has_reached_target_cluster_size; "
            "rabbitmq-queues check_if_node_is_quorum_critical"))

    def clear(self):
        # RabbitMQ's operator does this, too. Without the label, the last of its pods waits a week for a quorum.
        sh("kubectl label pods --all skipPreStopChecks=true")
        sh("kubectl delete statefulsets,deployments,services,pdb,cronjobs,jobs,secrets,pvc --all --wait=false")
        self.until(lambda: not self.pods() and not sh("kubectl get pvc --output=name"))


def launch(*words):
    with open(f"kubernetes/{words[0]}.log", "w") as log:
        subprocess.Popen(words, cwd="kubernetes", stdout=log, stderr=log)


def start_control_plane():
    folder = Path("kubernetes").resolve()
    (folder / "bin").mkdir(parents=True)
    (folder / "tokens").write_text(f"{TOKEN},admin,admin,system:masters\n")
    (folder / "bin/kubectl").write_text(KUBECTL.replace("REAL", shutil.which("kubectl")))
    (folder / "bin/kubectl").chmod(0o755)
    sh("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=api "
       "-addext subjectAltName=IP:127.0.0.1 -keyout api.key -out api.crt", cwd=folder)
    server = {"server": f"https://127.0.0.1:{PORT}", "certificate-authority": "api.crt"}
    (folder / "config").write_text(json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "trial",
        "clusters": [{"name": "trial", "cluster": server}], "users": [{"name": "trial", "user": {"token": TOKEN}}],
        "contexts": [{"name": "trial", "context": {"cluster": "trial", "user": "trial", "namespace": NAMESPACE}}]}))
    (folder / "config").chmod(0o600)
    os.environ.update(KUBECONFIG=f"{folder}/config", PATH=f"{folder}/bin:{os.environ['PATH']}")
    launch("etcd", "--data-dir=/run/etcd")
    launch("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--advertise-address={HOST}",
           "--tls-cert-file=api.crt", "--tls-private-key-file=api.key", "--token-auth-file=tokens",
           "--service-account-key-file=api.crt", "--service-account-signing-key-file=api.key",
           "--service-account-issuer=trial", f"--service-cluster-ip-range={SERVICES}", "--watch-cache=false")
    cluster = Cluster()
    until(lambda: cluster.open("/readyz").status == 200)
    launch("kube-controller-manager", "--kubeconfig=config", "--leader-elect=false", "--secure-port=0",
           f"--controllers={CONTROLLERS}")
    cluster.call("/api/v1/namespaces", "POST", {"metadata": {"name": NAMESPACE}})
    cluster.call("/api/v1/nodes", "POST", {"metadata": {"name": NODE}})
    until(lambda: cluster.call(f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts/default"))
    return cluster


@contextlib.contextmanager
def running():
    sh(["podman", "tag", IMAGE, IMAGE.replace("troika", REPOSITORY)])
    cluster = start_control_plane()
    cluster.kubelet = Kubelet(cluster, NAMESPACE, Network(cluster, NAMESPACE))
    try:
        yield cluster
        cluster.until(lambda: True)
    except BaseException:
        print(sh("kubectl get pods; kubectl events --types=Warning", check=False), *cluster.kubelet.problems, sep="\n")
        raise


def objects(name, **words):
    """Those of a file in `pods`, in which these words are replaced."""
    text = (Path(__file__).parent / "pods" / f"{name}.yaml").read_text()
    for word, value in ({"IMAGE": IMAGE} | words).items():
        text = text.replace(word, str(value))
    return list(yaml.safe_load_all(text))


def apply(items):
    sh("kubectl apply --filename=-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
