"""Installs and upgrades the chart with helm at a real API server, whose store is a node of Onefold.

It has to run in a network namespace of its own, as chart.sh starts it. There is no kubelet, so the
test makes the pods that the chart looks at.
"""

import json
import os
import socket
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from chart import until

HERE = Path(__file__).resolve().parent
SERVER = "https://127.0.0.1:6443"
LAST_RELEASE = "dc4e2bc"
PODS = "api/v1/namespaces/default/pods"
STATEFUL_SET = "apis/apps/v1/namespaces/default/statefulsets/onefold"
API_SERVER = """kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir .
    --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --endpoint-reconciler-type none
    --token-auth-file tokens --disable-admission-plugins ServiceAccount
    --service-account-issuer test --service-account-key-file accounts.key
    --service-account-signing-key-file accounts.key""".split()


def api(method: str, path: str, body: Any = None) -> subprocess.CompletedProcess[str]:
    command = ["curl", "-fsSk", "--noproxy", "*", "-X", method, f"{SERVER}/{path}"]
    command += ["-H", "Authorization: Bearer token"]
    if body:
        kind = "merge-patch+json" if method == "PATCH" else "json"
        command += ["-H", f"Content-Type: application/{kind}", "-d", json.dumps(body)]
    return subprocess.run(command, capture_output=True, text=True)


def must(result: subprocess.CompletedProcess[str]) -> str:
    assert result.returncode == 0, f"{result.args}: {result.stderr}"
    return result.stdout


def helm(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = ["helm", f"--kube-apiserver={SERVER}", "--kube-token=token"]
    command += ["--kube-insecure-skip-tls-verify", *arguments]
    return subprocess.run(command, capture_output=True, text=True)


def set_ready(pod: str, status: str) -> None:
    conditions = [{"type": "Ready", "status": status}]
    must(api("PATCH", f"{PODS}/{pod}/status", {"status": {"conditions": conditions}}))


def replicas() -> int:
    return int(json.loads(must(api("GET", STATEFUL_SET)))["spec"]["replicas"])


def check(chart: str) -> None:
    def upgrade(values: str, *flags: str) -> subprocess.CompletedProcess[str]:
        return helm("upgrade", "onefold", chart, "--reuse-values", f"--set={values}", *flags)

    def refuses(values: str, reason: str) -> None:
        result = upgrade(values)
        assert result.returncode != 0 and reason in result.stderr, result

    archive = ["git", "-C", f"{HERE}/../..", "archive", LAST_RELEASE, "packaging/helm"]
    subprocess.run(["tar", "-x"], input=subprocess.check_output(archive), check=True)
    must(helm("install", "onefold", "packaging/helm/onefold", f"--values={HERE}/released.yaml"))
    must(upgrade("image.tag=8"))
    service = json.loads(must(api("GET", "api/v1/namespaces/default/services/onefold")))
    assert {port["port"] for port in service["spec"]["ports"]} == {2379, 9000, 2500}, service
    print("a release of the last chart is upgraded with its values")

    spec = {"containers": [{"name": "onefold", "image": "onefold"}]}
    must(api("POST", PODS, {"metadata": {"name": "onefold-4"}, "spec": spec}))
    set_ready("onefold-4", "True")
    refuses("replicas=4", "would delete the pod onefold-4")
    refuses("replicas=4,removedPods={onefold-4}", "still serves")
    set_ready("onefold-4", "False")
    refuses("replicas=3,removedPods={onefold-4}", "would delete the pod onefold-3")
    assert replicas() == 5
    must(upgrade("replicas=4,removedPods={onefold-4}"))
    assert replicas() == 4
    refuses("replicas=5", "removedPods names onefold-4")
    must(upgrade("replicas=5", "--set-json=removedPods=[]"))
    print("only the pods of removed nodes are scaled away")

    disks = "persistence.disks.count=2,persistence.disks.size=1Ti"
    refuses(disks, "--cascade=orphan")
    must(api("DELETE", STATEFUL_SET))
    must(upgrade(disks))
    assert "disk-1" in must(api("GET", STATEFUL_SET))
    print("disks are added in the way that the refusal names")

    # The kind ServiceMonitor comes with the Prometheus Operator.
    without_monitor = "--set=serviceMonitor.enabled=false"
    must(helm("install", "other", chart, f"--values={HERE}/everything.yaml", without_monitor))
    print("the API server takes all other objects")


def main() -> None:
    program, chart = map(os.path.abspath, sys.argv[1:])
    assert os.readlink("/proc/self/ns/net") != os.readlink(f"/proc/{os.getppid()}/ns/net")
    subprocess.check_call(["ip", "link", "set", "lo", "up"])
    with ExitStack() as stack:
        os.chdir(stack.enter_context(tempfile.TemporaryDirectory()))
        # Helm must find nothing of the user's own clusters.
        os.environ["HOME"] = os.getcwd()
        os.environ.pop("KUBECONFIG", None)
        log = stack.enter_context(open("log", "w"))

        def start(command: list[str]) -> None:
            process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
            stack.callback(process.kill)

        def store_listens() -> bool:
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", 2379)) == 0

        Path("tokens").write_text("token,tester,1,system:masters\n")
        subprocess.check_call(["openssl", "genrsa", "-out", "accounts.key"])
        try:
            start([program, "start", "--data-dir", "data"])
            until("the store", store_listens)
            start(API_SERVER)
            until("the API server", lambda: api("GET", "api/v1/namespaces/default").returncode == 0)
            check(chart)
        except BaseException:
            print(Path("log").read_text()[-4000:])
            raise


if __name__ == "__main__":
    main()
