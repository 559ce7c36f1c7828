"""A stand-in for the kubelet and the cluster's DNS: runs the API server's pods under Docker.

It restarts a container only when a test asks for it, so that a crash is never hidden.
"""

import _thread
import base64
import http.client
import json
import os
import re
import threading
import traceback
from contextlib import ExitStack, closing
from pathlib import Path

from commands import Object, attempt, get, run
from control_plane import NAMESPACE

DOMAIN = f"{NAMESPACE}.svc.cluster.local"


def container_of(pod: Object) -> str:
    return f"timecoin-pod-{pod['metadata']['uid']}"


def fetch(pod: Object, action: Object) -> str | None:
    """Performs an `httpGet` action. Returns the body, or None if a probe would fail."""
    ports = {port["name"]: port["containerPort"] for port in pod["spec"]["containers"][0]["ports"]}
    port = ports.get(action["port"], action["port"])
    try:
        with closing(http.client.HTTPConnection(pod["status"]["podIP"], port, timeout=5)) as connection:
            connection.request("GET", action["path"])
            response = connection.getresponse()
            return response.read().decode() if 200 <= response.status < 400 else None
    except (OSError, http.client.HTTPException):
        return None


def apply_fs_group(volume: Path, group: int, mask: int) -> None:
    """Changes groups and modes as the kubelet does at each mount."""
    for path in [volume, *volume.rglob("*")]:
        os.chown(path, -1, group)
        path.chmod(path.stat().st_mode | mask | (0o2110 if path.is_dir() else 0))


def environment(pod: Object) -> dict[str, str]:
    variables = {"KUBERNETES_SERVICE_HOST": "127.0.0.1"}
    for variable in pod["spec"]["containers"][0]["env"]:
        if "valueFrom" in variable:
            section, field = variable["valueFrom"]["fieldRef"]["fieldPath"].split(".")
            value = pod[section][field]
        else:
            value = re.sub(r"\$\((\w+)\)", lambda found: variables.get(found[1], found[0]), variable["value"])
        variables[variable["name"]] = value
    return variables


def dns_names(pod: Object) -> list[str]:
    """Returns the names that resolve to a pod before it is ready."""
    return [
        f"{service['metadata']['name']}.{DOMAIN}"
        for service in get("services")["items"]
        if service["spec"].get("publishNotReadyAddresses")
        and service["spec"]["selector"].items() <= pod["metadata"]["labels"].items()
    ]


class Kubelet:
    """Keeps one container for each pod, until `stack` closes."""

    def __init__(self, work: Path, stack: ExitStack) -> None:
        self.work = work
        self.network = f"timecoin-pods-{os.getpid()}"
        # Pod names, by container.
        self.containers: dict[str, str] = {}
        # The pod name and exit code of each removed container.
        self.exits: list[tuple[str, int]] = []
        self.stopping = threading.Event()
        run("docker", "network", "create", "--internal", self.network)
        stack.callback(run, "docker", "network", "rm", self.network)
        # Volumes are unmounted after the containers are gone.
        self.mounts = stack.enter_context(ExitStack())
        thread = threading.Thread(target=self.serve)
        thread.start()
        stack.callback(thread.join)
        stack.callback(self.stopping.set)

    def serve(self) -> None:
        try:
            while not self.stopping.wait(0.5):
                self.sync(get("pods")["items"])
        except Exception:
            traceback.print_exc()
            _thread.interrupt_main()
        finally:
            self.sync([])

    def sync(self, pods: list[Object]) -> None:
        # A pod's container ends before that of its successor starts.
        for container in self.containers.keys() - map(container_of, pods):
            self.remove(container)
        for pod in pods:
            if container_of(pod) not in self.containers:
                self.start(pod)
            else:
                self.report(pod)

    def remove(self, container: str) -> None:
        name = self.containers.pop(container)
        run("docker", "stop", container)
        self.exits.append((name, int(run("docker", "wait", container))))
        output = attempt("docker", "logs", container)
        with (self.work / f"{name}.log").open("a") as log:
            log.write(output.stdout + output.stderr)
        run("docker", "rm", container)

    def start(self, pod: Object) -> None:
        spec = pod["spec"]
        (container,) = spec["containers"]
        assert not ({"command", "args"} & container.keys() or "initContainers" in spec), "not supported"
        user, limits = spec["securityContext"], container["securityContext"]
        volumes = {volume["name"]: self.volume(pod, volume) for volume in spec["volumes"]}
        if None in volumes.values():
            return  # pending
        flags = [
            f"--name={container_of(pod)}",
            f"--network={self.network}",
            f"--dns-search={DOMAIN}",
            "--dns-option=ndots:5",
            "--no-healthcheck",
            f"--user={user['runAsUser']}:{user['runAsGroup']}",
            f"--group-add={user['fsGroup']}",
            f"--read-only={limits['readOnlyRootFilesystem']}",
            f"--security-opt=no-new-privileges={not limits['allowPrivilegeEscalation']}",
            f"--memory={container['resources']['limits']['memory']}B",
            f"--stop-timeout={spec['terminationGracePeriodSeconds']}",
        ]
        flags += [f"--cap-drop={capability}" for capability in limits["capabilities"]["drop"]]
        flags += [f"--network-alias={name}" for name in dns_names(pod)]
        flags += [f"--env={name}={value}" for name, value in environment(pod).items()]
        for mount in container["volumeMounts"]:
            access = "ro" if mount.get("readOnly") else "rw"
            flags.append(f"--volume={volumes[mount['name']]}:{mount['mountPath']}:{access}")
        run("docker", "create", "--pull=never", *flags, container["image"])
        self.containers[container_of(pod)] = pod["metadata"]["name"]
        run("docker", "start", container_of(pod))

    def restart(self, pod: Object) -> None:
        """Starts the container of a pod again after it has ended. The pod keeps its volumes, also an `emptyDir`."""
        run("docker", "start", container_of(pod))

    def volume(self, pod: Object, volume: Object) -> Path | None:
        """Prepares the directory of a volume. Returns None if its claim does not exist."""
        group = pod["spec"]["securityContext"]["fsGroup"]
        if claim := volume.get("persistentVolumeClaim"):
            directory = self.claim(claim["claimName"])
            if directory:
                apply_fs_group(directory, group, 0o660)
            return directory
        directory = self.work / container_of(pod) / str(volume["name"])
        if "emptyDir" in volume:
            directory.mkdir(parents=True, exist_ok=True)
            directory.chmod(0o777)
            apply_fs_group(directory, group, 0o660)
            return directory
        if source := volume.get("secret"):
            data = get("secret", source["secretName"])["data"]
            files = {item["path"]: base64.b64decode(data[item["key"]]) for item in source["items"]}
        else:
            source = volume["configMap"]
            files = {name: text.encode() for name, text in get("configmap", source["name"])["data"].items()}
        for name, content in files.items():
            path = directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
            path.chmod(source["defaultMode"])
        apply_fs_group(directory, group, 0o440)
        return directory

    def claim(self, name: str) -> Path | None:
        """Returns a file system of the claimed size that belongs to root, if the claim exists."""
        found = run("kubectl", "get", "pvc", name, "--ignore-not-found", "--output=json")
        if not found or "deletionTimestamp" in (claim := json.loads(found))["metadata"]:
            return None
        directory = self.work / f"claim-{claim['metadata']['uid']}"
        if not directory.exists():
            directory.mkdir()
            size = claim["spec"]["resources"]["requests"]["storage"].removesuffix("i")
            run("mount", "-t", "tmpfs", "-o", f"size={size},mode=755", name, directory)
            self.mounts.callback(run, "umount", directory)
        return directory

    def report(self, pod: Object) -> None:
        """Probes a pod, and updates its status."""
        address = run(
            "docker", "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", container_of(pod)
        )
        container = pod["spec"]["containers"][0]
        probed = pod | {"status": {"podIP": address}}
        probes = (container[f"{kind}Probe"]["httpGet"] for kind in ["startup", "liveness", "readiness"])
        is_ready = bool(address) and all(fetch(probed, probe) is not None for probe in probes)
        status: Object = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready)}]}
        if address:
            status |= {"podIP": address, "podIPs": [{"ip": address}]}
        if pod["status"].get("conditions", [{}])[0].get("status") != str(is_ready):
            # The uid makes the patch fail if the pod has been replaced meanwhile.
            patch = json.dumps({"metadata": {"uid": pod["metadata"]["uid"]}, "status": status})
            attempt(
                "kubectl", "patch", "pod", pod["metadata"]["name"], "--subresource=status", "--type=merge", "-p", patch
            )
