"""Stands in for the kubelet: it runs each pod of the API server with podman, and reports its state.

It applies init containers, commands, variables, volumes, the security context, probes, the hook before a stop and the
grace period. A container that ends by itself, or fails its liveness probe or its hook, is a problem of the trial.
Only the pod of a job may end. Its exit code becomes its phase, and `Kubelet.job_logs` keeps its output.

Caveats: a pod has one container, with the pod's name. Resources are not limited. To save time, the probes for startup
and readiness have no initial delay, and are repeated every second until they pass.
"""

import contextlib
import http.client
import json
import math
import re
import socket
import ssl
import threading
import time
import traceback
from datetime import UTC, datetime
from pathlib import Path

from stage import Container, api, sh, until

from .volumes import Volumes, decoded, field

NODE = "machine"
IMAGE_VOLUME = "/var/lib/troika"
TICK_S = 1


class Kubelet:
    def __init__(self, cluster, namespace, network):
        self.cluster, self.network, self.base = cluster, network, f"/api/v1/namespaces/{namespace}"
        self.folder = Path("kubelet").resolve()
        self.problems, self.workers, self.job_logs = [], {}, {}
        # containerd gives an image's volume a folder for the container's life. CRI-O gives it none.
        self.has_image_volumes = True
        self.secrets = cluster.watch(f"{self.base}/secrets")
        self.config_maps = cluster.watch(f"{self.base}/configmaps")
        changed = threading.Event()
        self.pods = cluster.watch(f"{self.base}/pods", changed.set)
        threading.Thread(target=self.follow, args=[changed], daemon=True).start()

    def call(self, path, method="GET", body=None):
        return self.cluster.call(f"{self.base}/{path}", method, body)

    def secret(self, name):
        return decoded(self.secrets[name])

    def is_ready(self, name):
        return any(it.name == name and it.is_ready for it in list(self.workers.values()))

    def follow(self, changed):
        while changed.wait():
            changed.clear()
            for pod in list(self.pods.values()):
                uid = pod["metadata"]["uid"]
                if uid not in self.workers:
                    self.workers[uid] = PodWorker(self, pod)
                    self.workers[uid].start()
                self.workers[uid].pod["metadata"] = pod["metadata"]
                if "deletionTimestamp" in pod["metadata"]:
                    self.workers[uid].is_deleted.set()


def expanded(text, variables):
    return re.sub(r"\$\((\w+)\)", lambda found: variables.get(found[1], found[0]), text)


class PodWorker(threading.Thread):
    def __init__(self, kubelet, pod):
        super().__init__(daemon=True, name=pod["metadata"]["name"])
        self.kubelet, self.pod, self.is_ready, self.is_deleted = kubelet, pod, False, threading.Event()
        self.container = Container(self.name)

    def run(self):
        try:
            self.live()
        except Exception:
            self.kubelet.problems.append(f"{self.name}: {traceback.format_exc()}")

    def live(self):
        [self.main] = self.pod["spec"]["containers"]
        binding = {"metadata": {"name": self.name}, "target": {"name": NODE}}
        self.kubelet.call(f"pods/{self.name}/binding", "POST", binding)
        self.namespace, self.address = self.kubelet.network.add_pod()
        self.pod["status"]["podIP"] = self.address
        self.report(False)
        self.volumes = until(lambda: Volumes(self.kubelet, self.pod), errors=(KeyError, AssertionError))
        self.write_names()
        for container in self.pod["spec"].get("initContainers", []):
            sh(["podman", "run", "--rm", *self.options(container)])
        sh(["podman", "run", "--detach", f"--name={self.name}", *self.options(self.main)])
        if self.pod["spec"]["restartPolicy"] == "Never":
            self.run_to_end()
        else:
            self.probe_until_deleted()
            self.stop()
        self.kubelet.network.remove_pod(self.namespace)
        # The API server removes a pod that has ended without waiting for its kubelet.
        if self.pod["spec"]["restartPolicy"] != "Never":
            self.kubelet.call(f"pods/{self.name}", "DELETE", {"gracePeriodSeconds": 0})

    def run_to_end(self):
        code = api(f"/containers/{self.name}/wait", "POST")["StatusCode"]
        self.kubelet.job_logs[self.pod["metadata"]["labels"]["job-name"]] = self.container.log()
        api(f"/containers/{self.name}", "DELETE")
        status = {"phase": "Failed" if code else "Succeeded"}
        self.kubelet.call(f"pods/{self.name}/status", "PATCH", {"status": status})
        self.is_deleted.wait()

    def report(self, is_ready):
        now = datetime.now(UTC).strftime("%FT%TZ")
        conditions = [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}]
        status = {"phase": "Running", "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": conditions}
        self.kubelet.call(f"pods/{self.name}/status", "PATCH", {"status": status})
        self.is_ready = is_ready

    def write_names(self):
        spec, network = self.pod["spec"], self.kubelet.network
        long_name = f"{self.name}.{spec['subdomain']}.{network.domain}" if "subdomain" in spec else ""
        self.volumes.folder.mkdir(parents=True, exist_ok=True)
        (self.volumes.folder / "hosts").write_text(f"127.0.0.1\tlocalhost\n{self.address}\t{long_name}\t{self.name}\n")
        (self.volumes.folder / "resolv.conf").write_text(network.resolv_conf)

    def variables(self, container):
        found = {"KUBERNETES_SERVICE_HOST": "10.96.0.1", "KUBERNETES_SERVICE_PORT": "443"}
        for name, service in list(self.kubelet.network.services.items()):
            address, port = service["spec"]["clusterIP"], service["spec"]["ports"][0]["port"]
            if self.pod["spec"]["enableServiceLinks"] and address != "None":
                prefix = name.upper().replace("-", "_")
                found |= {f"{prefix}_SERVICE_HOST": address, f"{prefix}_PORT": f"tcp://{address}:{port}"}
        for source in container.get("envFrom", []):
            found |= {name: data.decode() for name, data in self.kubelet.secret(source["secretRef"]["name"]).items()}
        for variable in container.get("env", []):
            source = variable.get("valueFrom", {})
            if key := source.get("secretKeyRef"):
                value = until(lambda key=key: self.kubelet.secret(key["name"]), errors=KeyError)[key["key"]].decode()
            elif source:
                value = field(self.pod, source["fieldRef"]["fieldPath"])
            else:
                value = expanded(variable.get("value", ""), found)
            found[variable["name"]] = value
        return found

    def options(self, container):
        """Those of `podman run`, with the image and its arguments."""
        security = self.pod["spec"].get("securityContext", {}) | container.get("securityContext", {})
        variables, mounts = self.variables(container), container.get("volumeMounts", [])
        words = ["--pull=never", "--no-healthcheck", "--image-volume=ignore", "--passwd=false", "--no-hosts",
                 "--read-only-tmpfs=false", f"--network=ns:/run/netns/{self.namespace}", f"--hostname={self.name}"]
        words += [f"--volume={self.volumes.folder / name}:/etc/{name}" for name in ("hosts", "resolv.conf")]
        words += [f"--env={name}={value}" for name, value in variables.items()]
        words += map(self.volumes.option, mounts)
        if self.kubelet.has_image_volumes and all(mount["mountPath"] != IMAGE_VOLUME for mount in mounts):
            own = self.volumes.folder / "io.containerd.grpc.v1.cri/containers" / container["name"]
            own.mkdir(parents=True)
            own.chmod(0o1777)
            words.append(f"--volume={own}:{IMAGE_VOLUME}")
        if user := ":".join(str(security[key]) for key in ("runAsUser", "runAsGroup") if key in security):
            words.append(f"--user={user}")
        if "fsGroup" in security:
            words.append(f"--group-add={security['fsGroup']}")
        if security.get("readOnlyRootFilesystem"):
            words.append("--read-only")
        if security.get("allowPrivilegeEscalation") is False:
            words.append("--security-opt=no-new-privileges")
        words += [f"--cap-drop={name}" for name in security.get("capabilities", {}).get("drop", [])]
        if "workingDir" in container:
            words.append(f"--workdir={container['workingDir']}")
        command, arguments = ([expanded(it, variables) for it in container.get(key, [])] for key in ("command", "args"))
        return [*words, *([f"--entrypoint={json.dumps(command)}"] if command else []), container["image"], *arguments]

    def perform(self, action):
        """A probe or a hook. It raises an error if that fails."""
        def port(request):
            numbers = {it.get("name"): it["containerPort"] for it in self.main.get("ports", [])}
            return numbers.get(request["port"], request["port"])
        timeout = action.get("timeoutSeconds")
        if request := action.get("httpGet"):
            if request["scheme"] == "HTTPS":
                context = ssl._create_unverified_context()
                connection = http.client.HTTPSConnection(self.address, port(request), timeout=timeout, context=context)
            else:
                connection = http.client.HTTPConnection(self.address, port(request), timeout=timeout)
            with contextlib.closing(connection):
                connection.request("GET", request["path"])
                assert connection.getresponse().status < 400
        elif request := action.get("tcpSocket"):
            socket.create_connection((self.address, port(request)), timeout).close()
        elif "sleep" in action:
            time.sleep(action["sleep"]["seconds"])
        else:
            self.container.execute(action["exec"]["command"])

    def passes(self, kind):
        with contextlib.suppress(AssertionError, OSError, http.client.HTTPException):
            return kind not in self.main or self.perform(self.main[kind]) is None

    def probe_until_deleted(self):
        has_started, failures = False, {"readinessProbe": 0, "livenessProbe": 0}
        delay = self.main.get("livenessProbe", {}).get("initialDelaySeconds", 0)
        due = {"readinessProbe": 0, "livenessProbe": time.monotonic() + delay}
        while not self.is_deleted.wait(TICK_S):
            assert self.container.inspect()["State"]["Running"], "the container has ended"
            self.volumes.refresh()
            has_started = has_started or self.passes("startupProbe")
            for kind in [kind for kind in due if has_started and due[kind] <= time.monotonic()]:
                probe = self.main.get(kind, {"periodSeconds": math.inf, "failureThreshold": 1})
                failures[kind] = 0 if self.passes(kind) else failures[kind] + 1
                has_failed = failures[kind] >= probe["failureThreshold"]
                if kind == "livenessProbe":
                    assert not has_failed, "the liveness probe has failed"
                elif has_failed if self.is_ready else not failures[kind]:
                    self.report(not self.is_ready)
                if kind == "livenessProbe" or self.is_ready:
                    due[kind] = time.monotonic() + probe["periodSeconds"]

    def stop(self):
        self.is_ready = False
        end = time.monotonic() + self.pod["spec"]["terminationGracePeriodSeconds"]
        self.volumes.refresh()
        if hook := self.main.get("lifecycle", {}).get("preStop"):
            try:
                self.perform(hook)
            except AssertionError:
                # A hook that stops the server ends with the container.
                if self.container.inspect()["State"]["Running"]:
                    raise
        api(f"/containers/{self.name}/stop?t={max(2, int(end - time.monotonic()))}", "POST")
        code = self.container.inspect()["State"]["ExitCode"]
        assert code == 0, f"the container has stopped with {code}"
        api(f"/containers/{self.name}", "DELETE")
