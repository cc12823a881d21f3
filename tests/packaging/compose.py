"""Acts as Docker would on the compose file, with a local process for each container.

    unshare --net --mount python3 tests/packaging/compose.py PROGRAM

Compose itself validates and resolves the file, which takes no daemon. Each container then gets a
network namespace on a bridge, its name in /etc/hosts, its volume, and the image's user and variables.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

PACKAGING = Path(__file__).resolve().parents[2] / "packaging"
IMAGE = (PACKAGING / "Containerfile").read_text()
SECRET = "a-long-secret"
PATIENCE_S = 120


def run(command: str) -> None:
    subprocess.run(command.split(), check=True)


def until(what: str, holds: Callable[[], bool]) -> None:
    give_up = time.monotonic() + PATIENCE_S
    while not holds():
        assert time.monotonic() < give_up, f"waited in vain for {what}"
        time.sleep(0.2)


def of_image(instruction: str) -> list[str]:
    return re.findall(rf"^{instruction} (.*)$", IMAGE, re.MULTILINE)


def resolve(secret: str) -> subprocess.CompletedProcess[str]:
    file = PACKAGING / "compose/compose.yaml"
    command = ["docker-compose", "--file", str(file), "config", "--format", "json"]
    environment = {"PATH": os.environ["PATH"], "S3_SECRET": secret}
    return subprocess.run(command, env=environment, capture_output=True, text=True)


class Container:
    def __init__(self, folder: Path, name: str, service: dict[str, Any], number: int) -> None:
        self.name = name
        self.service = service
        self.address = f"10.0.0.{number}"
        self.log = folder / f"{name}.log"
        self.process: subprocess.Popen[bytes] | None = None
        self.environment = dict(line.split("=", 1) for line in of_image("ENV"))
        self.environment |= service["environment"]
        self.environment["PATH"] = f"{folder}/bin:/usr/bin:/usr/sbin"

        [user] = of_image("USER")
        self.user_id, self.group_id = map(int, user.split(":"))
        [volume] = service["volumes"]
        assert [volume["target"]] == of_image("VOLUME"), "the data would not outlast the container"
        self.mount_point = volume["target"]
        self.volume = folder / volume["source"]
        self.volume.mkdir()
        os.chown(self.volume, self.user_id, self.group_id)

        run(f"ip netns add {name}")
        run(f"ip link add name {name} type veth peer name eth0 netns {name}")
        run(f"ip link set dev {name} master bridge0 up")
        run(f"ip -n {name} address add {self.address}/24 dev eth0")
        run(f"ip -n {name} link set dev eth0 up")
        run(f"ip -n {name} link set dev lo up")
        with open("/etc/hosts", "a") as hosts:
            print(self.address, name, file=hosts)

    def inside(self, command: list[str]) -> list[str]:
        """`ip netns exec` also gives the command mounts of its own."""
        mount = f"mkdir -p {self.mount_point} && mount --bind {self.volume} {self.mount_point}"
        user = f"setpriv --reuid {self.user_id} --regid {self.group_id} --clear-groups"
        script = f'{mount} && cd / && exec {user} "$@"'
        return ["ip", "netns", "exec", self.name, "sh", "-c", script, "sh", *command]

    def start(self) -> None:
        [entry_point] = of_image("ENTRYPOINT")
        command = self.inside([*json.loads(entry_point), *self.service["command"]])
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(command, env=self.environment, stdout=log, stderr=log)

    def stop(self) -> None:
        assert self.process
        self.process.terminate()
        assert self.process.wait(int(self.service["stop_grace_period"].removesuffix("s"))) == 0

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def passes(self, command: list[str]) -> bool:
        ended = subprocess.run(self.inside(command), env=self.environment, capture_output=True)
        return ended.returncode == 0

    def is_healthy(self) -> bool:
        kind, *command = self.service["healthcheck"]["test"]
        assert kind == "CMD"
        return self.passes(command)

    def get(self, published: int, path: str, *flags: str) -> str | None:
        """What a client outside gets at a published port, or None if it fails."""
        [port] = [port for port in self.service["ports"] if port["published"] == str(published)]
        assert port["host_ip"] == "127.0.0.1", "a port without TLS is open to other machines"
        url = f"http://{self.address}:{port['target']}{path}"
        curl = ["curl", "--silent", "--fail", "--noproxy", "*", "--max-time", "20", *flags, url]
        ended = subprocess.run(curl, capture_output=True, text=True)
        return None if ended.returncode else ended.stdout

    def s3(self, published: int, *flags: str) -> str | None:
        signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"app:{SECRET}"]
        signed += ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        return self.get(published, "/uploads/note", *signed, *flags)


def bring_up(containers: list[Container]) -> None:
    for container in containers:
        container.start()
    for container in containers:
        until(f"the health of {container.name}", container.is_healthy)


def exercise(containers: list[Container]) -> None:
    first, second, third = containers
    first.start()
    until("the first answer", lambda: first.get(8080, "/livez") is not None)
    assert not first.is_healthy(), "a node without a cluster passes for healthy"
    bring_up([second, third])
    until("the health of the first node", first.is_healthy)

    until("a put", lambda: first.s3(9000, "--request", "PUT", "--data", "milk") is not None)
    assert second.s3(9010) == "milk"
    assert first.get(2379, "/health")
    assert first.passes(["onefold", "status"])

    first.kill()
    until("a get without the first node", lambda: third.s3(9020) == "milk")

    second.stop()
    third.stop()
    bring_up(containers)
    until("a get after a restart of all", lambda: first.s3(9000) == "milk")


def main() -> None:
    links = json.loads(subprocess.check_output(["ip", "-json", "link"]))
    assert not any("UP" in link["flags"] for link in links), "run this under unshare --net --mount"
    assert "S3_SECRET" in resolve("").stderr, "the file is accepted without a secret"
    resolved = resolve(SECRET)
    assert resolved.returncode == 0, resolved.stderr
    services = json.loads(resolved.stdout)["services"]

    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        folder.chmod(0o755)
        (folder / "bin").mkdir()
        shutil.copy(sys.argv[1], folder / "bin/onefold")
        (folder / "hosts").write_text("127.0.0.1 localhost\n")
        run(f"mount --bind {folder}/hosts /etc/hosts")
        run("mount -t tmpfs none /run")
        run("mount -t tmpfs none /var/lib")
        run("ip link add name bridge0 up type bridge")
        run("ip address add 10.0.0.254/24 dev bridge0")

        numbered = enumerate(services, start=1)
        containers = [Container(folder, name, services[name], number) for number, name in numbered]
        try:
            exercise(containers)
        except BaseException:
            for log in sorted(folder.glob("*.log")):
                print(log.name, log.read_text(), sep="\n")
            raise
        finally:
            for container in containers:
                container.kill()
    print("the compose file forms a cluster, which outlasts a kill and a restart")


if __name__ == "__main__":
    main()
