"""The volumes of a pod, with the paths, links, owners and modes that the kubelet gives them."""

import base64
import itertools
import os
import re
from pathlib import Path

from stage import sh


def field(pod, path):
    """A value of the downward API."""
    if label := re.fullmatch(r"metadata\.labels\['(.*)'\]", path):
        return pod["metadata"]["labels"].get(label[1], "")
    section, key = path.split(".")
    return pod[section][key]


class Volumes:
    def __init__(self, kubelet, pod):
        self.kubelet, self.pod = kubelet, pod
        self.folder = kubelet.folder / "pods" / pod["metadata"]["uid"]
        self.security = pod["spec"].get("securityContext", {})
        self.written, self.versions = {}, itertools.count()
        self.paths = {volume["name"]: self.create(volume) for volume in pod["spec"].get("volumes", [])}
        self.refresh()

    def create(self, volume):
        if claim := volume.get("persistentVolumeClaim"):
            found = self.kubelet.call(f"persistentvolumeclaims/{claim['claimName']}")
            bound = {"status": {"phase": "Bound"}}
            self.kubelet.call(f"persistentvolumeclaims/{claim['claimName']}/status", "PATCH", bound)
            path = self.kubelet.folder / "claims" / found["metadata"]["uid"]
        else:
            kind = "empty-dir" if "emptyDir" in volume else "projected"
            path = self.folder / f"volumes/kubernetes.io~{kind}" / volume["name"]
        is_new = not path.exists()
        (path / ("lost+found" if claim else "")).mkdir(parents=True, exist_ok=True)
        if "emptyDir" in volume:
            path.chmod(0o777)
        if "fsGroup" in self.security and (is_new or self.security.get("fsGroupChangePolicy") != "OnRootMismatch"):
            sh(f"chgrp -Rh {self.security['fsGroup']} .; chmod -R g+rwX .; find . -type d -exec chmod g+s {{}} +",
               cwd=path)
        return path

    def files(self, source):
        """What a secret, a config map or the downward API projects."""
        if part := source.get("downwardAPI"):
            return {item["path"]: field(self.pod, item["fieldRef"]["fieldPath"]).encode() for item in part["items"]}
        if part := source.get("secret"):
            data = self.kubelet.secret(part.get("secretName") or part["name"])
        elif (part := source.get("configMap")) and part["name"] != "kube-root-ca.crt":
            data = {key: text.encode() for key, text in self.kubelet.config_maps[part["name"]]["data"].items()}
        else:
            return {}
        return {item["path"]: data[item["key"]] for item in part["items"]} if "items" in part else data

    def refresh(self):
        """Each file is a link into a hidden folder, which is replaced as a whole."""
        for volume in self.pod["spec"].get("volumes", []):
            options = next(value for key, value in volume.items() if key != "name")
            try:
                files = {name: data for it in options.get("sources", [volume]) for name, data in self.files(it).items()}
            except KeyError:
                # The files of a deleted secret stay.
                if volume["name"] in self.written:
                    continue
                raise
            if files == self.written.get(volume["name"], {}):
                continue
            self.written[volume["name"]], path = files, self.paths[volume["name"]]
            version = path / f"..{next(self.versions)}"
            version.mkdir()
            for name, data in files.items():
                (version / name).write_bytes(data)
                (version / name).chmod(options["defaultMode"] | (0o440 if "fsGroup" in self.security else 0))
                if not (path / name).is_symlink():
                    (path / name).symlink_to(f"..data/{name}")
            (path / "..new").symlink_to(version.name)
            os.replace(path / "..new", path / "..data")

    def option(self, mount):
        """For `podman run`."""
        root = self.paths[mount["name"]]
        path = root / mount.get("subPath", "")
        if not path.exists():
            path.mkdir(parents=True)
            path.chmod(root.stat().st_mode)
        is_read_only = mount.get("readOnly") or mount["name"] in self.written
        return f"--volume={path.resolve()}:{Path(mount['mountPath'])}:{'ro' if is_read_only else 'rw'}"


def decoded(secret):
    return {key: base64.b64decode(text) for key, text in secret["data"].items()}
