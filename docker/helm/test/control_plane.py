"""A real Kubernetes control plane on free ports of loopback, without a scheduler."""

import os
import secrets
import socket
import subprocess
from contextlib import ExitStack
from pathlib import Path

from commands import attempt, run, until

NAMESPACE = "payments"
CONTROLLERS = "statefulset,disruption,garbagecollector,serviceaccount,pvc-protection"


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def start(work: Path, stack: ExitStack) -> None:
    """Starts the control plane until `stack` closes, and points kubectl and Helm at it."""
    processes: list[subprocess.Popen[bytes]] = []

    def spawn(*command: str) -> None:
        with (work / f"{command[0]}.log").open("w") as log:
            process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        stack.callback(process.kill)
        processes.append(process)

    def answers(*words: str) -> bool:
        ended = [process.args for process in processes if process.poll() is not None]
        assert not ended, f"ended early: {ended}"
        return attempt("kubectl", "get", *words).returncode == 0

    client_port, peer_port, api_port = free_ports(3)
    etcd, peer = f"http://127.0.0.1:{client_port}", f"http://127.0.0.1:{peer_port}"
    spawn(
        "etcd",
        f"--data-dir={work}/etcd",
        f"--listen-client-urls={etcd}",
        f"--advertise-client-urls={etcd}",
        f"--listen-peer-urls={peer}",
        f"--initial-advertise-peer-urls={peer}",
        f"--initial-cluster=default={peer}",
    )
    token = secrets.token_hex()
    (work / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
    run("openssl", "genrsa", "-out", work / "accounts.key", "2048")
    spawn(
        "kube-apiserver",
        f"--etcd-servers={etcd}",
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        "--endpoint-reconciler-type=none",
        f"--secure-port={api_port}",
        f"--cert-dir={work}/certificates",
        f"--token-auth-file={work}/tokens.csv",
        "--authorization-mode=RBAC",
        "--service-cluster-ip-range=192.0.2.0/24",
        "--service-account-issuer=test",
        f"--service-account-key-file={work}/accounts.key",
        f"--service-account-signing-key-file={work}/accounts.key",
    )

    config = work / "kubeconfig"
    # No setting may lead to a cluster of the user.
    for name in [name for name in os.environ if name.startswith(("HELM_", "KUBE"))]:
        del os.environ[name]
    os.environ.update(KUBECONFIG=str(config), KUBECACHEDIR=f"{work}/cache")
    server = [f"--server=https://127.0.0.1:{api_port}", f"--certificate-authority={work}/certificates/apiserver.crt"]
    run("kubectl", "config", "set-cluster", "test", *server)
    run("kubectl", "config", "set-credentials", "admin", f"--token={token}")
    run("kubectl", "config", "set-context", "test", "--cluster=test", "--user=admin", f"--namespace={NAMESPACE}")
    run("kubectl", "config", "use-context", "test")
    until("the API server", lambda: answers("--raw=/readyz"))

    spawn(
        "kube-controller-manager",
        f"--kubeconfig={config}",
        f"--controllers={CONTROLLERS}",
        "--leader-elect=false",
        "--secure-port=0",
    )
    run("kubectl", "create", "namespace", NAMESPACE)
    run("kubectl", "label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted")
    until("the controllers", lambda: answers("serviceaccount/default"))
