"""Tests the chart: `main.py PROGRAMS`, as root, where PROGRAMS has timed and time-cli."""

import http.client
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import control_plane
import scraping
from commands import attempt, get, run, until
from kubelet import Kubelet, container_of, fetch

HERE = Path(__file__).resolve().parent
DOCKER = HERE.parent.parent
CHART = "docker/helm/timecoin"
IMAGE = f"timecoin-helm-{os.getpid()}"
VALIDATORS = ["node-1", "node-2", "node-3", "node-4"]
FOLLOWER = "timecoin-follower"
VALUES = [f"--set=image={IMAGE}", "--set-file=genesis=devnet/genesis.toml"]
PAYEE = "dtime1qr8fs9lhha2wensjh2fs6shayhssfm70kc9c8vla"
PAID = '"committed":1250000000'


class Page:
    """The commands of README.md. One shell runs them all, as for a reader."""

    def __init__(self, stack: ExitStack) -> None:
        sections = (HERE.parent / "README.md").read_text().split("\n## ")
        blocks = {text.split("\n")[0]: re.findall(r"```sh\n(.*?)```", text, re.DOTALL) for text in sections}
        self.unread = {heading: "".join(scripts) for heading, scripts in blocks.items() if scripts}
        variables = os.environ | {"IMAGE": IMAGE}
        shell = subprocess.Popen(
            ["bash", "-e"], stdin=subprocess.PIPE, text=True, env=variables, start_new_session=True
        )
        self.shell = stack.enter_context(shell)
        stack.callback(self.end)

    def end(self) -> None:
        """Ends the shell and the command that it is running."""
        if self.shell.poll() is None:
            os.killpg(self.shell.pid, signal.SIGKILL)

    def follow(self, heading: str) -> None:
        done = Path(f"{heading}.done")
        script = f"{{\n{self.unread.pop(heading)}}} < /dev/null\ntouch '{done}'"
        print(script, file=self.shell.stdin, flush=True)
        until(heading, lambda: done.exists() or self.shell.poll() is not None)
        assert done.exists(), f"a command of '{heading}' failed"


def inside(node: str, *command: str) -> str:
    """Returns the output of a command in a node's pod, which is empty while the node is down."""
    return attempt("kubectl", "exec", f"{node}-0", "--", *command).stdout


def await_status(node: str, text: str) -> None:
    until(f"{node}: {text}", lambda: text in inside(node, "timed", "validator", "status"))


def await_payment(node: str) -> None:
    """Waits until a node is ready and knows the payment of the README."""
    until(f"{node} is ready", lambda: "ready: ok" in inside(node, "timed", "healthcheck"))
    run("kubectl", "wait", "--for=condition=Ready", f"pod/{node}-0")
    until(f"{node} knows the payment", lambda: PAID in inside(node, "time-cli", "--json", "getbalance", PAYEE))


def refused(text: str, *command: str) -> None:
    ran = attempt(*command)
    assert ran.returncode != 0 and text in ran.stderr, f"{command}: {ran.stderr}"


@contextmanager
def paused(container: str) -> Iterator[None]:
    run("docker", "pause", container)
    try:
        yield
    finally:
        run("docker", "unpause", container)


def wrong_values_are_refused() -> None:
    run("helm", "lint", "--strict", CHART, *VALUES, "--set=validators={a}")
    for value, text in [
        ("image=", "set image"),
        ("validators={a,a}", "validators"),
        ("validators={A_1}", "validators"),
        ("replicas=2", "replicas"),
        ("settings.TIMED_VALIDATOR__HISTORY_FILE=/data/h", "remove this setting"),
        ("settings.TIMED_VALIDATOR__NAME=a", "under operators"),
        ("operators.a.mail=a", "mail"),
    ]:
        refused(text, "helm", "template", CHART, *VALUES, f"--set={value}")
    refused("--set-file genesis", "helm", "template", CHART, VALUES[0])
    refused("cannot be imported", "helm", "install", "twin", CHART, *VALUES, "--set=validators={node-1}")
    Path("numbers.yaml").write_text("settings: {TIMED_MEMPOOL__BYTES_MAX: 300000000}")
    rendered = run("helm", "template", CHART, *VALUES, "--values=numbers.yaml", "--set=storage.className=ssd")
    assert '"300000000"' in rendered and 'storageClassName: "ssd"' in rendered, rendered
    Path("names.yaml").write_text("""{validators: [a, b], operators: {a: {name: '"$(HOME)" {{ 1 }}'}}}""")
    rendered = run("helm", "template", CHART, *VALUES, "--values=names.yaml")
    assert re.findall(r"TIMED_VALIDATOR__NAME, value: (.*)}", rendered) == [r'"\"$$(HOME)\" {{ 1 }}"'], rendered


def each_pod_has_its_own_keys_and_serves_metrics() -> None:
    for node in [*VALIDATORS, FOLLOWER]:
        await_payment(node)
        pod = get("pod", f"{node}-0")
        secrets = [volume["secret"]["secretName"] for volume in pod["spec"]["volumes"] if "secret" in volume]
        assert secrets == ([node] if node in VALIDATORS else []), secrets
        port = int(pod["metadata"]["annotations"]["prometheus.io/port"])
        assert "timecoin_ready 1" in (fetch(pod, {"port": port, "path": "/metrics"}) or "")
    budget = "poddisruptionbudget/timecoin-validators"
    run("kubectl", "wait", "--for=jsonpath={.status.disruptionsAllowed}=1", budget)
    assert get(budget)["status"]["expectedPods"] == len(VALIDATORS)


def a_pod_that_hangs_raises_node_down(work: Path) -> None:
    with ExitStack() as stack:
        ask = scraping.start(work, stack)
        until("five targets", lambda: ask('count(up{job="timed"} == 1) == 5'))
        pod = get("pod", f"{FOLLOWER}-0")
        stack.enter_context(paused(container_of(pod)))
        alert = f'alertname="NodeDown", alertstate="firing", instance="{pod["status"]["podIP"]}:24102"'
        until("NodeDown", lambda: ask(f"ALERTS{{{alert}}}"))
        assert not ask('ALERTS{alertname="NotWatched", alertstate="firing"}')
    await_payment(FOLLOWER)


def status_under(host: str, address: str, port: int) -> int:
    """Returns the HTTP status of a request without a password."""
    with closing(http.client.HTTPConnection(address, port, timeout=5)) as connection:
        connection.request("GET", "/", headers={"Host": f"{host}:{port}"})
        return connection.getresponse().status


def rpc_and_explorer_answer_under_the_names_of_the_service() -> None:
    for node in [VALIDATORS[0], FOLLOWER]:
        pod = get("pod", f"{node}-0")
        address, service = pod["status"]["podIP"], f"{node}.{pod['metadata']['namespace']}"
        for port in [24101, 24103]:
            for host in [node, service, f"{service}.svc", f"{node}-0.{service}.svc.cluster.local"]:
                assert status_under(host, address, port) == status_under(address, address, port) != 403, host
            assert status_under("other.example", address, port) == 403
    rendered = run("helm", "template", CHART, *VALUES, "--set=followers=1,settings.TIMED_WEB__ALLOWED_HOSTS=a.example")
    assert rendered.count('.svc.cluster.local,a.example"') == 1, rendered


def all_start_again_on_their_volumes(kubelet: Kubelet) -> None:
    follower = ["kubectl", "get", "pod", f"{FOLLOWER}-0", "--output=json"]
    until("the follower is replaced", lambda: "TIMED_LOG__FORMAT" in attempt(*follower).stdout)
    for node in [*VALIDATORS, FOLLOWER]:
        await_payment(node)
        assert '"level":' in attempt("docker", "logs", container_of(get("pod", f"{node}-0"))).stderr
    volume = kubelet.claim(f"data-{FOLLOWER}-0")
    assert volume and (volume / "node.key").stat().st_mode & 0o777 == 0o660


def a_second_replica_does_not_start(kubelet: Kubelet) -> None:
    run("kubectl", "scale", "statefulset/node-1", "--replicas=2")
    run("kubectl", "wait", "--for=create", "pod/node-1-1")
    run("kubectl", "wait", "--for=jsonpath={.status.phase}=Running", "pod/node-1-1")
    container = container_of(get("pod", "node-1-1"))
    assert run("docker", "wait", container) == "2"
    assert "/keys/node-1-1/validator.key does not exist" in attempt("docker", "logs", container).stderr
    run("kubectl", "scale", "statefulset/node-1", "--replicas=1")
    until("the replica is gone", lambda: container not in kubelet.containers)


def a_new_install_keeps_histories_and_vouches_for_no_lost_one(kubelet: Kubelet) -> None:
    until("all pods are gone", lambda: not kubelet.containers)
    run("kubectl", "delete", "pvc", "history-node-4")
    names = ",".join(VALIDATORS)
    run("helm", "install", "timecoin", CHART, *VALUES, f"--set=validators={{{names}}},podSpec.nodeSelector.disk=ssd")
    await_status("node-4", "signing is disabled")
    for node in VALIDATORS[:3]:
        await_status(node, "This node votes")
        await_payment(node)
    await_status("node-4", "This node votes")
    assert get("pod", "node-4-0")["spec"]["nodeSelector"] == {"disk": "ssd"}


def a_history_with_votes_can_be_shown_but_not_replaced() -> None:
    def restart(voting: str) -> None:
        run("helm", "upgrade", "timecoin", CHART, "--reuse-values", f"--set=voting={voting}")
        generation = get("statefulset/node-1")["metadata"]["generation"]
        run("kubectl", "wait", f"--for=jsonpath={{.status.observedGeneration}}={generation}", "statefulset/node-1")
        run("kubectl", "delete", "pod", "node-1-0")

    restart("false")
    await_status("node-1", "it has no validator key")
    await_payment("node-1")
    history, key = (
        ["kubectl", "exec", "node-1-0", "--", "timed", "history"],
        "--validator-key=/keys/node-1-0/validator.key",
    )
    assert "enabled" in run(*history, "show", key)
    refused("validator.key.history", *history, "create", "--never-signed", key)
    restart("true")

    def votes() -> bool:
        status = inside("node-1", "timed", "validator", "status")
        assert "signing is disabled" not in status, "a run without the key has disabled signing"
        return "This node votes" in status

    until("node-1 votes again", votes)


def a_restarted_container_does_not_sign_with_restored_volumes(work: Path, kubelet: Kubelet) -> None:
    node = "node-2"
    pod = get("pod", f"{node}-0")
    container = container_of(pod)
    volumes = [volume for name in [f"data-{node}-0", f"history-{node}"] if (volume := kubelet.claim(name))]
    backup = work / "backup"
    backup.mkdir()

    def restore() -> None:
        run("cp", "--archive", *backup.iterdir(), work)

    def height() -> int:
        return int(run("kubectl", "exec", f"{node}-0", "--", "time-cli", "getblockcount"))

    await_status(node, "This node votes")
    # Both volumes are of one moment, as in a snapshot. Otherwise the data could expose the history.
    with paused(container):
        run("cp", "--archive", *volumes, backup)
    copied_height = height()
    until(f"{node} signs on", lambda: height() >= copied_height + 3)
    with paused(container):
        restore()
    assert run("docker", "wait", container) == "4"
    # The second restore also deletes what the node has rescued, as `rsync --delete` does.
    run("find", *volumes, "-mindepth", "1", "-delete")
    restore()
    kubelet.restart(pod)
    await_status(node, "signing is disabled")
    # Its peers disable signing too, but only if they are reached in time. This line comes from the note alone.
    log = attempt("docker", "logs", container).stderr
    assert "lacks a signature that this node has made" in log, f"{node} has not found its note"


def check(work: Path, stack: ExitStack) -> None:
    begin = time.monotonic()

    def passed(what: str) -> None:
        print(f"== {time.monotonic() - begin:.0f} s: {what}", flush=True)

    control_plane.start(work, stack)
    kubelet, page = Kubelet(work, stack), Page(stack)
    passed("the control plane runs")
    page.follow("A new network")
    each_pod_has_its_own_keys_and_serves_metrics()
    passed("four validators and a follower are ready, and know a payment")
    rpc_and_explorer_answer_under_the_names_of_the_service()
    a_pod_that_hangs_raises_node_down(work)
    passed("Prometheus finds the pods, and misses one")
    wrong_values_are_refused()
    page.follow("Upgrade or change settings")
    all_start_again_on_their_volumes(kubelet)
    passed("each has started again")
    page.follow("Join an existing network")
    await_payment("berlin")
    settings = inside("berlin", "timed", "config", "show")
    assert all(value in settings for value in ["Berlin", "ops@example.org", "5GB"]), settings
    a_second_replica_does_not_start(kubelet)
    passed("a second release has joined, and a second replica has not")
    page.follow("Remove")
    a_new_install_keeps_histories_and_vouches_for_no_lost_one(kubelet)
    passed("a new install votes again")
    a_history_with_votes_can_be_shown_but_not_replaced()
    passed("a validator has followed for a while, and votes again")
    a_restarted_container_does_not_sign_with_restored_volumes(work, kubelet)
    passed("a validator has not signed with restored volumes")
    assert not page.unread, f"never run: {page.unread}"
    failed = [(name, code) for name, code in kubelet.exits if code != 0]
    assert failed == [("node-1-1", 2)], failed


def interrupt_once(*_: object) -> None:
    """Starts the cleanup. `timeout` signals twice, and the second signal would abort it."""
    signal.signal(signal.SIGTERM, lambda *_: None)
    raise KeyboardInterrupt


def main() -> None:
    programs = Path(sys.argv[1]).resolve()
    os.environ["PATH"] = f"{HERE}:{programs}:{os.environ['PATH']}"
    signal.signal(signal.SIGTERM, interrupt_once)
    with tempfile.TemporaryDirectory(prefix="timecoin-helm-") as directory:
        work = Path(directory)
        os.chdir(work)
        (work / "docker").symlink_to(DOCKER)
        run(DOCKER / "rootfs", programs, "image")
        try:
            with ExitStack() as stack:
                run("docker", "build", "--tag", IMAGE, "image")
                stack.callback(run, "docker", "image", "rm", IMAGE)
                check(work, stack)
        except BaseException:
            for log in sorted(work.glob("*.log")):
                print(f"-- {log.name}", *log.read_text().splitlines()[-15:], sep="\n", file=sys.stderr)
            raise


if __name__ == "__main__":
    main()
