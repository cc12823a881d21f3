"""Times each line of scripts.txt in both services, in turns: stacks.py ONEFOLD MODULES BASE_PORT."""

import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROUNDS = 7


def evaluate(port: int, script: str) -> tuple[float, int]:
    """The seconds that a script takes, and its result."""
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        began = time.perf_counter()
        connection.sendall(script.encode())
        result = int(connection.makefile().readline())
        return time.perf_counter() - began, result


def compare(plain_port: int, saved_port: int) -> None:
    print(f"median of {ROUNDS} rounds; the ratio is the speed with saved stacks ÷ without")
    ratios = []
    for line in Path("scripts.txt").read_text().splitlines():
        name, script = line.split(": ", 1)
        plain = []
        saved = []
        for _ in range(ROUNDS):
            plain.append(evaluate(plain_port, script))
            saved.append(evaluate(saved_port, script))
        if len({result for _, result in plain + saved}) != 1:
            sys.exit(f"{name}: the results differ")
        plain_s = statistics.median(seconds for seconds, _ in plain)
        saved_s = statistics.median(seconds for seconds, _ in saved)
        ratios.append(plain_s / saved_s)
        print(f"{name:8} without {plain_s:.3f} s, with {saved_s:.3f} s: {ratios[-1]:.2f}")
    print(f"geometric mean: {statistics.geometric_mean(ratios):.2f}")


def main(onefold: str, modules: str, base_port: int) -> None:
    client = [onefold, "--endpoint", f"127.0.0.1:{base_port}"]
    ports = {"events": base_port + 500, "main": base_port + 501}
    with tempfile.TemporaryDirectory() as data:
        dev = [onefold, "dev", "--nodes", "1", "--data-dir", data, "--base-port", str(base_port)]
        with subprocess.Popen(dev, stdout=subprocess.PIPE) as cluster:
            try:
                assert cluster.stdout is not None
                cluster.stdout.readline()
                for name, port in ports.items():
                    options = ["--name", name, "--port", str(port), "--protocol", "tcp"]
                    deploy = [*client, "service", "deploy", f"{modules}/{name}.wasm", *options]
                    subprocess.run(deploy, check=True, stdout=subprocess.DEVNULL)
                compare(ports["events"], ports["main"])
            finally:
                cluster.terminate()


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
