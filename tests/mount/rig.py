"""A local cluster, and mounts of it.

The program is $ONEFOLD, its ports start at $BASE_PORT, and its buckets are of $BUCKET_KIND.
"""

import contextlib
import errno
import itertools
import json
import os
import signal
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

PROGRAM = os.environ.get("ONEFOLD", "onefold")
BASE_PORT = int(os.environ.get("BASE_PORT", "23000"))
# How long anything may take before a test gives up. Never a measure of speed.
PATIENCE_S = 120
FILES_GROUP = 3
NUMBERS = itertools.count()
# Under emulation everything is many times slower, and only what the kernel does is of interest.
IS_EMULATED = os.environ.get("QEMU_ACCEL") == "tcg"
tests_the_nodes = unittest.skipIf(IS_EMULATED, "it does not depend on the kernel")

VERSIONS = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
ENCRYPTION = b"""<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>
<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>
</ServerSideEncryptionConfiguration>"""
# What a bucket of each kind is given before it is mounted, by the query of S3's request.
BUCKET_KINDS = {
    "plain": {},
    "versioned": {"versioning": VERSIONS},
    "encrypted": {"encryption": ENCRYPTION},
}
BUCKET_KIND = os.environ.get("BUCKET_KIND", "plain")
needs_plain_bytes = unittest.skipIf(BUCKET_KIND == "encrypted", "no copy or cache has their bytes")
KEEPS_VERSIONS = BUCKET_KIND == "versioned"
renames_folders = unittest.skipIf(KEEPS_VERSIONS, "versions keep the key that they were given")
changes_files_by_command = unittest.skipIf(KEEPS_VERSIONS, "`fs` changes no version")
needs_commits_by_the_clock = unittest.skipIf(KEEPS_VERSIONS, "each would make a version")
needs_no_older_versions = unittest.skipIf(KEEPS_VERSIONS, "older versions stay, and count")


def repetitions(usual):
    return usual // 5 if IS_EMULATED else usual


def until(holds):
    give_up = time.monotonic() + PATIENCE_S
    while not (found := holds()):
        assert time.monotonic() < give_up, "it did not happen"
        time.sleep(0.1)
    return found


def outcome(call, *arguments):
    """What a call returns, or the name of its error number."""
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, check=False, **options)
    assert done.returncode == 0, (command, done.stdout, done.stderr)
    return done.stdout


class Rig(unittest.TestCase):
    """One cluster for all tests of a class; each has a bucket, mounted at `a` and `b`."""

    NODES = 1 if IS_EMULATED else 3
    FLAGS = ([], [])
    KIND = BUCKET_KIND

    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.folder = Path(folder.name)
        cls.data = cls.folder / "data"
        os.environ.update(XDG_CACHE_HOME=folder.name, XDG_CONFIG_HOME=folder.name)
        cls.start(cls.data, BASE_PORT, cls.NODES)
        os.environ["ONEFOLD_ENDPOINT"] = ",".join(node["peer"] for node in cls.nodes())
        run(PROGRAM, "s3", "key", "create", "--access-key=key", "--secret-key=key-secret")
        until(lambda: len(cls.json("fs", "groups")) == 1 + cls.NODES // 3)

    @classmethod
    def start(cls, data, port, nodes):
        command = [PROGRAM, "dev", f"--base-port={port}", f"--nodes={nodes}", "--data-dir", data]
        with open(data.with_suffix(".out"), "w") as log:
            groups = dict(os.environ, ONEFOLD_NAMESPACE_GROUPS=str(nodes // 3))
            dev = subprocess.Popen(command, stdout=log, stderr=log, env=groups)
        cls.addClassCleanup(dev.wait)
        cls.addClassCleanup(dev.terminate)
        until(lambda: "Ctrl-C" in data.with_suffix(".out").read_text())

    @classmethod
    def nodes(cls):
        return json.loads((cls.data / "dev.json").read_text())

    @staticmethod
    def json(*verb):
        return json.loads(
            subprocess.run([PROGRAM, *verb, "--output=json"], capture_output=True).stdout
        )

    def setUp(self):
        self.processes = {}
        self.bucket = f"/bucket{next(NUMBERS)}"
        self.fs("mkdir", self.bucket)
        for query, value in BUCKET_KINDS[self.KIND].items():
            self.s3("PUT", f"?{query}=", value)
        self.a, self.b = (self.mount(*flags) for flags in self.FLAGS)

    def fs(self, *verb, **options):
        return run(PROGRAM, "fs", *verb, **options)

    def s3(self, method, key, body=b"", flags=()):
        url = f"http://{self.nodes()[0]['s3']}{self.bucket}/{key}"
        sign = ["--aws-sigv4", "aws:amz:us-east-1:s3", "-u", "key:key-secret"]
        sign += ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        send = ["--data-binary", "@-"] if method == "PUT" else []
        curl = ["curl", "-sS", "--fail-with-body", "--path-as-is", "-X", method]
        return run(*curl, *sign, *send, *flags, url, input=body)

    def mount(self, *flags, source=None, at=None, under=()):
        at = at or Path(tempfile.mkdtemp(dir=self.folder))
        command = [*under, PROGRAM, "fs", "mount", source or self.bucket, at, *flags]
        process = self.processes[at] = subprocess.Popen(command, stdout=subprocess.PIPE)
        self.addCleanup(subprocess.run, ["umount", "-l", at], capture_output=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        self.assertIn(b"is mounted", process.stdout.readline())
        return at

    def open(self, path, flags=0):
        file = os.open(path, os.O_RDWR | os.O_CREAT | flags, 0o644)
        self.addCleanup(outcome, os.close, file)
        return file

    def node(self, action, number):
        run(PROGRAM, "dev", "node", action, str(number), "--data-dir", self.data)

    def metric(self, name):
        """The sum over all nodes."""
        pages = b"".join(run("curl", "-sSf", f"{it['http']}/metrics") for it in self.nodes())
        lines = pages.decode().splitlines()
        return sum(float(it.split()[-1]) for it in lines if it.startswith(f"onefold_files_{name}"))

    def group(self):
        """The group that has the bucket."""
        groups = self.json("fs", "groups")
        return next(it for it in groups if self.bucket[1:] in [of["name"] for of in it["buckets"]])

    def leader(self, group):
        def find():
            nodes = [it["status"] for it in self.json("status")["nodes"] if it["status"]]
            reports = [it for node in nodes for it in node["groups"] if it["group"] == group]
            return next((it["leader"] for it in reports if it["role"] == "leader"), None)

        return until(find)

    @contextlib.contextmanager
    def frozen(self, *pids):
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        try:
            # Until one of its threads has run and taken the signal, the others go on.
            states = [Path(f"/proc/{pid}/status") for pid in pids]
            until(lambda: all("(stopped)" in state.read_text() for state in states))
            yield
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)
