"""Copies buckets from MinIO into three nodes, in turns with `onefold fs import` and `rclone copy`."""

import argparse
import os
import shutil
import subprocess
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median

import certificates
from turns import Cluster

KEY, SECRET = "bench", "bench-secret"
# How far the ports of S3 are above `--port`.
SOURCE_OFFSET = 50
TARGET_OFFSET = 2
# In the run's folder: where MinIO finds its certificate, and the authorities that both programs trust.
MINIO_CERTIFICATES = "certificates"
TRUSTED = "trusted.pem"


def endpoint(given: argparse.Namespace, port_offset: int) -> str:
    return f"{'http' if given.plain else 'https'}://127.0.0.1:{given.port + port_offset}"


def install_certificates(folder: Path) -> None:
    """Gives MinIO a certificate, and has rclone trust it."""
    files = certificates.create(folder)
    installed = folder / MINIO_CERTIFICATES
    installed.mkdir()
    shutil.copy(files.certificate, installed / "public.crt")
    shutil.copy(files.key, installed / "private.key")
    shutil.copy(files.authority, folder / TRUSTED)
    os.environ["RCLONE_CA_CERT"] = str(folder / TRUSTED)


def configure(folder: Path, given: argparse.Namespace) -> None:
    """Leaves the programs no credentials or endpoints but those of this run."""
    for name in [it for it in os.environ if it.startswith(("AWS_", "RCLONE_", "MINIO_"))]:
        del os.environ[name]
    os.environ.update(
        HOME=str(folder),
        AWS_ACCESS_KEY_ID=KEY,
        AWS_SECRET_ACCESS_KEY=SECRET,
        AWS_EC2_METADATA_DISABLED="true",
        MINIO_ROOT_USER=KEY,
        MINIO_ROOT_PASSWORD=SECRET,
        MINIO_UPDATE="off",
        MINIO_BROWSER="off",
        RCLONE_CONFIG=str(folder / "rclone.conf"),
    )
    (folder / "rclone.conf").write_text(
        "".join(
            f"[{name}]\ntype = s3\nprovider = Minio\nendpoint = {endpoint(given, offset)}\n"
            f"access_key_id = {KEY}\nsecret_access_key = {SECRET}\n"
            for name, offset in [("source", SOURCE_OFFSET), ("target", TARGET_OFFSET)]
        )
    )


def rclone(*arguments: str) -> None:
    subprocess.run(["rclone", "--quiet", *arguments], check=True)


def fill(folder: Path, bucket: str, count: int, size: int) -> None:
    with tempfile.TemporaryDirectory(dir=folder) as files:
        for number in range(count):
            path = Path(files, f"{number // 1000:04}", f"{number:07}")
            path.parent.mkdir(exist_ok=True)
            with path.open("wb") as file:
                file.writelines(os.urandom(min(left, 1 << 20)) for left in range(size, 0, -1 << 20))
        rclone("copy", "--transfers=32", "--s3-no-head", files, f"source:{bucket}")


def measure(given: argparse.Namespace, folder: Path, bucket: str, tool: str) -> tuple[float, float]:
    """Seconds, and the copying program's peak memory in MiB."""
    remotes = [f"source:{bucket}", f"target:{bucket}"]
    command = {
        "import": [
            given.program,
            "fs",
            "import",
            f"s3://{bucket}",
            f"/{bucket}",
            f"--parallel={given.parallel}",
            f"--s3-endpoint={endpoint(given, SOURCE_OFFSET)}",
            *([] if given.plain else [f"--ca-bundle={folder / TRUSTED}"]),
        ],
        "rclone": ["rclone", "copy", f"--transfers={given.parallel}", *remotes],
    }[tool]
    with ExitStack() as stack:
        data = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=folder)))
        if not given.plain:
            # Each cluster has a new authority, under the same name.
            stack.callback((folder / TRUSTED).write_text, (folder / TRUSTED).read_text())
        flags = [] if given.plain else ["--tls"]
        cluster = Cluster(stack, given.program, given.program, data, given.port, flags)
        if not given.plain:
            with (folder / TRUSTED).open("a") as trusted:
                trusted.write(certificates.of_onefold(data / "0").authority.read_text())
        cluster.run("s3", "key", "create", "--access-key", KEY, "--secret-key", SECRET)
        cluster.run("fs", "mkdir", f"/{bucket}")
        log = stack.enter_context((data / "log").open("w"))
        # Else whoever comes first would wait for the writes that have filled the source.
        os.sync()
        began = time.monotonic()
        process = subprocess.Popen(command, env=cluster.variables, stdout=log, stderr=log)
        _, status, usage = os.wait4(process.pid, 0)
        seconds = time.monotonic() - began
        if status:
            raise SystemExit((data / "log").read_text())
        rclone("check", *remotes)
    return seconds, usage.ru_maxrss / 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--data-dir")
    parser.add_argument("--plain", action="store_true", help="no TLS on any connection")
    defaults = {
        "small": 100_000,
        "small-kib": 8,
        "large": 4,
        "large-mib": 256,
        "parallel": 32,
        "rounds": 3,
        "port": 17000,
    }
    for name, default in defaults.items():
        parser.add_argument(f"--{name}", type=int, default=default, help=f"default: {default}")
    given = parser.parse_args()
    loads = {
        "small": (given.small, given.small_kib << 10),
        "large": (given.large, given.large_mib << 20),
    }
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=given.data_dir)))
        configure(folder, given)
        if not given.plain:
            install_certificates(folder)
        print(certificates.describe(given.plain))
        for program in ["minio", "rclone"]:
            print(subprocess.check_output([program, "--version"], text=True).splitlines()[0])
        minio = [
            "minio",
            "server",
            "--quiet",
            f"--address=127.0.0.1:{given.port + SOURCE_OFFSET}",
            f"--certs-dir={folder / MINIO_CERTIFICATES}",
            str(folder / "minio"),
        ]
        stack.callback(stack.enter_context(subprocess.Popen(minio, stdout=subprocess.DEVNULL)).kill)
        print("\n| objects | program | seconds | peak memory, MiB |\n| --- | --- | --- | --- |")
        for bucket, (count, size) in loads.items():
            if not count:
                continue
            fill(folder, bucket, count, size)
            runs: dict[str, list[tuple[float, float]]] = {"import": [], "rclone": []}
            for turn in range(given.rounds):
                for tool in sorted(runs, reverse=turn % 2 == 1):
                    runs[tool].append(measure(given, folder, bucket, tool))
            for tool, results in runs.items():
                seconds, memory = zip(*results, strict=True)
                shown = f"{median(seconds):.1f} ({min(seconds):.1f} to {max(seconds):.1f})"
                print(
                    f"| {count:,} of {size >> 10:,} KiB | {tool} | {shown} | {max(memory):.0f} |",
                    flush=True,
                )


if __name__ == "__main__":
    main()
