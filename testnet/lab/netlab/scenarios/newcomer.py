"""A stranger's way from the published line to a vote."""

import json
import shlex
import shutil
from collections.abc import Sequence

from netlab.errors import need
from netlab.lab import Lab
from netlab.measure import follows
from netlab.node import GENESIS, Node
from netlab.scenario import Verdict, scenario
from netlab.shell import WORK, log_file, run, spawn
from netlab.timing import after, wait

PASSPHRASE = WORK / "passphrase"


def _launch_testnet(lab: Lab, founders: Sequence[Node]) -> str:
    """Starts a testnet with a faucet at its first founder, and returns the line for joining."""
    timed, first = lab.bin_dir / "timed", founders[0]
    PASSPHRASE.write_text("correct horse\n")
    files = ["--keystore", WORK / "faucet.json", "--passphrase-file", PASSPHRASE]
    wallet = json.loads(run(lab.bin_dir / "time-cli", "--json", *files, "wallet", "create", "--network=testnet"))
    address, phrase = wallet["addresses"][0], WORK / "faucet.txt"
    phrase.touch(0o600)
    phrase.write_text(wallet["mnemonic"])
    declarations = [node.declare(timed, address) for node in founders]
    rules = ["--epoch-blocks=15", "--block-time=200", "--unbonding-blocks=45"]
    faucet = [f"--fund={address}=10000", f"--faucet=http://{first.host}:24180"]
    built = run(timed, "genesis", "build", "--output", GENESIS, *rules, *faucet, *declarations)
    for node in founders:
        node.start()
    need(wait(lambda: first.height() >= 2, 60), "first blocks")
    listen = f"--listen={first.host}:24180"
    spawn("faucet", "ip", "netns", "exec", first.ns, timed, "faucet", "--mnemonic-file", phrase, listen)
    need(wait(lambda: "refill" in log_file("faucet").read_text(), 30), "a faucet")
    return built.splitlines()[-1]


@scenario
def one_line(lab: Lab) -> Verdict:
    """A stranger behind NAT has only the published line of a testnet, and types what the programs print."""
    founders = lab.public(3)
    line = _launch_testnet(lab, founders)
    (node,) = lab.at_home(1)
    shutil.rmtree(node.dir)
    node.resolv.parent.mkdir(parents=True)
    # The lab's nodes run without a cookie.
    variables = [f"HOME={WORK}", f"TIME_CLI_PASSPHRASE_FILE={PASSPHRASE}", "TIMED_RPC__COOKIE_FILE="]

    def enter(command: str) -> str:
        return run("env", "-i", f"PATH={lab.bin_dir}:/usr/bin", *variables, *shlex.split(command), ns=node.ns)

    def status() -> str:
        return enter(f"timed validator status --config {node.config}")

    def take(step: str) -> bool:
        if not wait(lambda: f"Next: {step}" in status(), 20):
            return False
        command = status().partition("Next: ")[2].split("`")[1]
        lab.say(command)
        enter(command)
        return True

    lab.say(enter(line.replace("my-node", str(node.dir))))
    followed = follows(node.resume(), founders[0])
    if not followed:
        return Verdict(False, "does not follow after 2 commands")
    steps = ("create a wallet", "get money", "bond")
    if not wait(lambda: node.rpc("getblockchaininfo")["current"], 20) or not all(take(step) for step in steps):
        return Verdict(False, status())
    voted = wait(lambda: status().startswith("This node votes, with"), 60)
    figure = f"follows with 2 commands {after(followed)}; votes with {2 + len(steps)} commands {after(voted)}"
    return Verdict(voted is not None, figure)
