"""A real Prometheus that finds pods by their annotations, and evaluates the shipped alerts."""

import json
import os
import subprocess
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from commands import attempt
from control_plane import free_ports

POD = "__meta_kubernetes_pod"


def start(work: Path, stack: ExitStack) -> Callable[[str], str]:
    """Starts Prometheus until `stack` closes. Returns a function that gives the result of a query."""
    job = {
        "job_name": "kubernetes-pods",
        "kubernetes_sd_configs": [{"role": "pod", "kubeconfig_file": os.environ["KUBECONFIG"]}],
        "relabel_configs": [
            {"source_labels": [f"{POD}_annotation_prometheus_io_scrape"], "regex": "true", "action": "keep"},
            {
                "source_labels": [f"{POD}_ip", f"{POD}_annotation_prometheus_io_port"],
                "separator": ":",
                "target_label": "__address__",
            },
            {"regex": f"{POD}_label_(.+)", "action": "labelmap"},
        ],
    }
    intervals = {"scrape_interval": "5s", "evaluation_interval": "5s"}
    config = work / "prometheus.json"
    config.write_text(
        json.dumps({"global": intervals, "rule_files": ["docker/monitoring/alerts.yml"], "scrape_configs": [job]})
    )
    address = f"127.0.0.1:{free_ports(1)[0]}"
    flags = [f"--config.file={config}", f"--storage.tsdb.path={work}/series", f"--web.listen-address={address}"]
    with (work / "prometheus.log").open("w") as log:
        process = stack.enter_context(subprocess.Popen(["prometheus", *flags], stdout=log, stderr=log))
    stack.callback(process.kill)
    return lambda query: attempt("promtool", "query", "instant", f"http://{address}", query).stdout.strip()
