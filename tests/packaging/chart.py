"""Acts as Kubernetes would on the rendered chart, with a local process for each pod.

It has to run in a network and a mount namespace of its own, as chart.sh starts it. Each pod has an
address on loopback, its name in /etc/hosts, and its volumes, user and read-only files as rendered.
"""

import base64
import os
import re
import shlex
import shutil
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml

NAMESPACE = "storage"
PATIENCE_S = 120


def render(chart: str, replicas: int) -> dict[str, Any]:
    """The objects by kind. The pods share one network here, so each listens on its own address."""
    values = f"replicas={replicas},listenHost=$(POD_IP),persistence.disks.count=2"
    command = ["helm", "template", "onefold", chart, "-n", NAMESPACE, "--set", values]
    return {it["kind"]: it for it in yaml.safe_load_all(subprocess.check_output(command)) if it}


def until(what: str, holds: Callable[[], bool]) -> None:
    give_up = time.monotonic() + PATIENCE_S
    while not holds():
        assert time.monotonic() < give_up, f"waited in vain for {what}"
        time.sleep(0.2)


class Pod:
    def __init__(self, folder: Path, objects: dict[str, Any], number: int) -> None:
        owner = objects["StatefulSet"]
        self.spec = owner["spec"]["template"]["spec"]
        self.container = self.spec["containers"][0]
        self.name = f"{owner['metadata']['name']}-{number}"
        self.address = f"127.0.1.{number + 1}"
        self.folder = folder
        self.environment = {"PATH": f"{folder}/bin:{os.environ['PATH']}", "POD_IP": self.address}
        for it in self.container["env"]:
            field = it.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            value = self.name if field == "metadata.name" else it.get("value", "")
            self.environment[it["name"]] = value
        with open("/etc/hosts", "a") as hosts:
            domain = f"{owner['spec']['serviceName']}.{NAMESPACE}.svc.cluster.local"
            print(self.address, f"{self.name}.{domain}", file=hosts)
        for mount in self.container["volumeMounts"]:
            self.make_volume(mount["name"], objects["Secret"])

    def make_volume(self, name: str, secret: dict[str, Any]) -> None:
        """As the kubelet does: owned by root, and open to the pod's group."""
        path, group = self.folder / self.name / name, self.spec["securityContext"]["fsGroup"]
        path.mkdir(parents=True)
        os.chown(path, 0, group)
        path.chmod(0o2770)
        for volume in self.spec["volumes"]:
            if volume["name"] == name and "secret" in volume:
                assert volume["secret"]["secretName"] == secret["metadata"]["name"]
                for key, value in secret["data"].items():
                    (path / key).write_bytes(base64.b64decode(value))
                    (path / key).chmod(volume["secret"]["defaultMode"])

    def inside(self, command: list[str]) -> list[str]:
        steps = ["mount -t tmpfs none /run", "mount -t tmpfs none /var/lib"]
        for mount in self.container["volumeMounts"]:
            source = self.folder / self.name / mount["name"]
            steps.append(f"mount --bind --mkdir {source} {mount['mountPath']}")
        user = self.spec["securityContext"]
        steps += [
            "mount -o remount,bind,ro /",
            f"exec setpriv --reuid {user['runAsUser']} --regid {user['runAsGroup']} --clear-groups "
            f"--no-new-privs --bounding-set -all {shlex.join(command)}",
        ]
        return ["unshare", "--mount", "sh", "-ec", "\n".join(steps)]

    def start(self) -> None:
        command = [
            re.sub(r"\$\((\w+)\)", lambda name: self.environment[name[1]], word)
            for word in self.container["command"] + self.container["args"]
        ]
        with open(self.folder / f"{self.name}.log", "ab") as log:
            self.process = subprocess.Popen(
                self.inside(command), env=self.environment, stdout=log, stderr=log
            )

    def stop(self) -> int:
        self.process.terminate()
        return self.process.wait(self.spec["terminationGracePeriodSeconds"])

    def answers(self, probe: str) -> bool:
        assert self.process.poll() is None, f"{self.name} has ended"
        get = self.container[probe]["httpGet"]
        ports = {it["name"]: it["containerPort"] for it in self.container["ports"]}
        url = f"{get['scheme'].lower()}://{self.address}:{ports[get['port']]}{get['path']}"
        # The kubelet verifies no certificate, and knows no proxy.
        https = urllib.request.HTTPSHandler(context=ssl._create_unverified_context())
        try:
            urllib.request.build_opener(urllib.request.ProxyHandler({}), https).open(url, None, 5)
        except OSError:
            return False
        return True

    def wait_until_ready(self) -> None:
        until(f"{self.name} to be ready", lambda: self.answers("readinessProbe"))

    def onefold(self, line: str) -> str:
        command = self.inside(["onefold", *line.split()])
        return subprocess.check_output(command, env=self.environment, text=True)


def check(folder: Path, chart: str, pods: list[Pod]) -> None:
    def add(objects: dict[str, Any]) -> None:
        pods.append(Pod(folder, objects, len(pods)))
        pods[-1].start()

    def are_active(count: int) -> bool:
        return pods[0].onefold("node list").count("active") == count

    objects = render(chart, 3)
    add(objects)
    until("a pod that waits to be alive", lambda: pods[0].answers("livenessProbe"))
    assert not pods[0].answers("readinessProbe"), "one of three is no cluster"
    add(objects)
    add(objects)
    for pod in pods:
        pod.wait_until_ready()
    with open("/etc/hosts", "a") as hosts:
        print(pods[1].address, f"onefold.{NAMESPACE}.svc", file=hosts)
    pods[0].onefold(f"kv put colour blue --endpoint onefold.{NAMESPACE}.svc:7000")
    print("three pods form an encrypted cluster, which is reached by its Service's name")
    with open("/etc/hosts", "a") as hosts:
        print(pods[2].address, f"onefold-admin.{NAMESPACE}.svc", file=hosts)
    disks = f"disk list --endpoint onefold-admin.{NAMESPACE}.svc:7000"
    until("all disks", lambda: pods[0].onefold(disks).count("/var/lib/onefold-disks/") == 6)
    print("each has its two disks")

    for pod in reversed(pods):
        other = pods[pods.index(pod) - 1]
        assert pod.stop() == 0
        other.onefold(f"kv put {pod.name} away")
        pod.start()
        pod.wait_until_ready()
        assert "away" in pod.onefold(f"kv get {pod.name}")
    print("they restart one by one, and the others write meanwhile")

    grown = render(chart, 4)
    assert grown["StatefulSet"]["spec"]["template"] == objects["StatefulSet"]["spec"]["template"]
    # `helm upgrade` looks the Secret up, which `helm template` cannot.
    add({**grown, "Secret": objects["Secret"]})
    until("the fourth to be active", lambda: are_active(4))
    print("a fourth joins")

    pods[0].stop()
    for lost in ["data/data", "disk-0/chunks", "disk-1/chunks"]:
        shutil.rmtree(folder / pods[0].name / lost)
    pods[0].start()
    pods[0].wait_until_ready()
    assert "blue" in pods[0].onefold("kv get colour")
    until(
        "the node of the lost volume to go", lambda: "removed" in pods[1].onefold("node list --all")
    )
    print("the first loses its volumes, and comes back as a new node")
    print(pods[3].onefold("doctor --fail-on failure"))


def main() -> None:
    program, chart = sys.argv[1:]
    assert os.readlink("/proc/self/ns/mnt") != os.readlink(f"/proc/{os.getppid()}/ns/mnt")
    pods: list[Pod] = []
    subprocess.check_call(["ip", "link", "set", "lo", "up"])
    # Not in /tmp, where the pods have a volume.
    with tempfile.TemporaryDirectory(dir="/var/tmp") as name:
        folder = Path(name)
        folder.chmod(0o755)
        (folder / "bin").mkdir()
        shutil.copy(program, folder / "bin/onefold")
        (folder / "hosts").write_text("127.0.0.1 localhost\n")
        subprocess.check_call(["mount", "--bind", folder / "hosts", "/etc/hosts"])
        try:
            check(folder, chart, pods)
        except BaseException:
            for log in sorted(folder.glob("*.log")):
                print(log.name, log.read_text()[-4000:], sep="\n")
            raise
        finally:
            for pod in pods:
                pod.process.kill()
                pod.process.wait()
            subprocess.check_call(["umount", "/etc/hosts"])


if __name__ == "__main__":
    main()
