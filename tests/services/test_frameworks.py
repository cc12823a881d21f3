"""Real frameworks through the adapters, on a cluster of three nodes. run.sh builds the modules."""

import hashlib
import http.client
import json
import os
import random
import re
import shutil
import socket
import sqlite3
import struct
import subprocess
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from urllib.parse import unquote

PROGRAM = os.environ["ONEFOLD"]
BASE_PORT = int(os.environ.get("BASE_PORT", "23000"))
APPLICATIONS = Path(__file__).with_name("applications")
ROOT = Path(__file__).resolve().parents[2]
BUILT = ROOT / "target/services"
# How long anything may take before a test gives up. Never a measure of speed.
PATIENCE_S = 300
HOME = Path(tempfile.mkdtemp())


def onefold(*words, succeeds=True):
    done = subprocess.run([PROGRAM, *map(str, words)], capture_output=True, text=True, check=False)
    assert (done.returncode == 0) == succeeds, (words, done.stdout, done.stderr)
    return done.stdout + done.stderr


def until(holds):
    give_up = time.monotonic() + PATIENCE_S
    while not holds():
        assert time.monotonic() < give_up, "it did not happen"
        time.sleep(0.1)


def setUpModule():
    unittest.addModuleCleanup(shutil.rmtree, HOME)
    peers = ",".join(f"127.0.0.1:{BASE_PORT + 10 * node}" for node in range(3))
    os.environ.update(XDG_CONFIG_HOME=str(HOME), ONEFOLD_ENDPOINT=peers)
    command = [PROGRAM, "dev", f"--base-port={BASE_PORT}", "--data-dir", HOME / "data"]
    with open(HOME / "dev.out", "w") as log:
        dev = subprocess.Popen(command, stdout=log, stderr=log)
    unittest.addModuleCleanup(dev.wait)
    unittest.addModuleCleanup(dev.terminate)
    until(lambda: "Ctrl-C" in (HOME / "dev.out").read_text())


class Deployed:
    """A service for the tests of one class, which names its module, its files and its port."""

    @classmethod
    def setUpClass(cls):
        cls.name = cls.__name__.lower()
        cls.files = shutil.copytree(APPLICATIONS / cls.FILES, HOME / cls.name)
        if cls.MODULE == "python-web":
            (cls.files / "packages").symlink_to(BUILT / "packages")
        flags = ["--name", cls.name, "--port", cls.PORT, "--files", cls.files]
        onefold("service", "deploy", BUILT / f"{cls.MODULE}.wasm", *flags, "--env=SECRET_KEY=key")
        cls.addClassCleanup(onefold, "service", "remove", cls.name)

    def service(self, verb, *words, **options):
        return onefold("service", verb, self.name, *words, **options)

    def status(self):
        command = [PROGRAM, "--output=json", "service", "status", self.name]
        return json.loads(subprocess.run(command, capture_output=True, check=False).stdout or "{}")

    def wait_for_backup(self):
        until(lambda: self.status().get("state") == "protected")

    def open(self, path, method="GET", body=None, headers=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.PORT, timeout=PATIENCE_S)
        connection.request(method, path, body, {"connection": "close", **(headers or {})})
        return connection.getresponse()

    def get(self, path, **options):
        with self.open(path, **options) as response:
            body = response.read()
            self.assertEqual(response.status, 200, body)
            return body


class AnyFramework(Deployed):
    def test_redirects_cookies_and_answers_without_a_body(self):
        with self.open("/moved") as moved:
            self.assertEqual((moved.status, moved.getheader("location")), (302, "/count"))
            cookies = moved.headers.get_all("set-cookie")
            self.assertEqual([cookie[:3] for cookie in cookies], ["a=1", "b=2"])
        for path, method, status in ("/empty", "GET", 204), ("/count", "HEAD", 200):
            with self.open(path, method) as response:
                self.assertEqual((response.status, response.read()), (status, b""))

    def test_large_bodies_in_both_directions(self):
        self.assertEqual(self.get("/large"), b"x" * (20 << 20))
        body = random.Random(1).randbytes(6 << 20)
        for sent in body, iter([body[:5], body[5:]]):
            self.assertTrue(self.get("/echo", method="POST", body=sent) == body)

    def test_memory_outlasts_an_exception_and_a_client_that_leaves_a_stream(self):
        before = int(self.get("/count"))
        faults = self.status()["running"]["faults"]
        with self.open("/fail") as failed:
            self.assertEqual(failed.status, 500)
        with self.open("/events") as events:
            self.assertEqual(events.read(36), b"data: tick\n\n" * 3)
        self.assertEqual(int(self.get("/count")), before + 1)
        self.assertEqual(self.status()["running"]["faults"], faults)

    def test_an_endless_loop_in_the_middle_of_an_answer_costs_only_that_answer(self):
        self.service("set", "--compute-seconds=1")
        self.addCleanup(self.service, "set", "--compute-seconds=30")
        for _ in range(2):
            with self.open("/spin") as spinning:
                seen = int(spinning.read(8))
                self.assertRaises((OSError, http.client.IncompleteRead), spinning.read)
            self.assertEqual(int(self.get("/count")), seen + 1)
        with self.open("/events") as events:
            self.assertEqual(events.read(36), b"data: tick\n\n" * 3)

    def test_only_a_trusted_proxy_names_the_client(self):
        told = {"x-forwarded-for": "192.0.2.7", "x-forwarded-proto": "https"}
        self.assertEqual(self.get("/who", headers=told), b"127.0.0.1 http")
        self.service("set", "--trust-proxy=127.0.0.0/8")
        until(lambda: self.get("/who", headers=told) == b"192.0.2.7 https")


class EventLoop(AnyFramework):
    def test_background_work_that_never_ends_costs_one_request(self):
        self.service("set", "--compute-seconds=1")
        self.addCleanup(self.service, "set", "--compute-seconds=30")
        before = int(self.get("/count"))
        self.get("/later")
        with self.open("/wait") as hit:
            self.assertEqual(hit.status, 500)
        self.assertEqual(int(self.get("/wait")), before + 1)
        self.assertIn("background task", self.service("logs"))

    def test_a_silent_stream_learns_that_its_client_has_left(self):
        faults = self.status()["running"]["faults"]
        with self.open("/quiet") as quiet:
            self.assertEqual(quiet.read(5), b"begun")
        self.get("/count")
        self.assertEqual(self.status()["running"]["faults"], faults)


class Starlette(EventLoop, unittest.TestCase):
    MODULE, FILES, PORT = "python-web", "starlette", BASE_PORT + 100


class Hono(EventLoop, unittest.TestCase):
    MODULE, FILES, PORT = "hono", "flask", BASE_PORT + 110

    def test_a_body_is_passed_on(self):
        self.assertEqual(self.get("/pipe", method="POST", body="abc"), b"abc")

    def test_a_file_in_a_form_arrives_as_it_was_sent(self):
        content = random.Random(1).randbytes(300_000) + b"\r\n--edg\r\n"
        part = '--edge\r\nContent-Disposition: form-data; name="{}"{}\r\n\r\n'.format
        file = part("file", '; filename="ä;%22.png"\r\nContent-Type: image/png')
        body = f"{part('note', '')}grün\r\n{file}".encode() + content + b"\r\n--edge--\r\n"
        headers = {"content-type": "multipart/form-data; boundary=edge", "host": "shop"}
        with self.open("/form", "POST", body, headers) as echoed:
            self.assertTrue(echoed.read() == content)
            self.assertEqual(unquote(echoed.getheader("about")), 'grün,ä;".png,image/png,shop')

    def test_a_middleware_clones_the_response(self):
        with self.open("/tagged") as tagged:
            self.assertEqual(tagged.read(), b"hello")
            self.assertIn(hashlib.sha1(b"hello").hexdigest(), tagged.getheader("etag"))

    def test_files_and_variables(self):
        self.assertEqual(self.get("/static/style.css"), b"p { color: green }\n")
        self.assertEqual(self.get("/secret"), b"key")


class Flask(AnyFramework, unittest.TestCase):
    MODULE, FILES, PORT = "python-web", "flask", BASE_PORT + 120

    def test_templates_static_files_and_a_password_hash(self):
        self.assertEqual(self.get("/page/%C3%A4%3C"), "<p>Hello, ä&lt;</p>".encode())
        self.assertEqual(self.get("/static/style.css"), b"p { color: green }\n")
        expected = hashlib.pbkdf2_hmac("sha256", b"sesame", b"salt", 20_000, 40)
        self.assertEqual(self.get("/hash").decode(), expected.hex())

    def test_a_view_has_a_pool_of_threads_and_an_event_loop(self):
        self.assertEqual(self.get("/concurrent"), b"012")

    def test_the_default_password_hash_of_werkzeug(self):
        method, salt, key = self.get("/werkzeug").decode().split("$")
        self.assertEqual(method, "scrypt:32768:8:1")
        expected = hashlib.scrypt(b"sesame", salt=salt.encode(), n=32768, r=8, p=1, maxmem=1 << 26)
        self.assertEqual(key, expected.hex())

    def test_a_client_leaves_a_stream_during_a_long_pause(self):
        before = int(self.get("/count"))
        with self.open("/events?pause=15") as events:
            self.assertEqual(events.read(12), b"data: tick\n\n")
        self.assertEqual(int(self.get("/count")), before + 1)

    def test_a_stopped_request_may_clean_up_for_longer_than_it_may_compute(self):
        self.get("/count")
        self.service("set", "--compute-seconds=1")
        self.addCleanup(self.service, "set", "--compute-seconds=30")
        with self.open("/slow-cleanup") as spinning:
            seen = int(spinning.read(8))
            self.assertRaises((OSError, http.client.IncompleteRead), spinning.read)
        self.assertEqual(int(self.get("/count")), seen + 1)

    def test_a_failed_start_keeps_the_old_program_with_its_memory(self):
        before = int(self.get("/count"))
        said = self.service("restart", "--lose-memory", "--unset=SECRET_KEY", succeeds=False)
        self.assertIn("KeyError: 'SECRET_KEY'", said)
        self.assertEqual(int(self.get("/count")), before + 1)


class Manual(Deployed, unittest.TestCase):
    MODULE, FILES, PORT = "python-web", ROOT / "examples/services/flask", BASE_PORT + 140

    def test_the_first_application_keeps_its_note(self):
        page = (ROOT / "docs/services.md").read_text()
        for name in "app.py", "templates/notes.html":
            self.assertIn((self.FILES / name).read_text(), page)
        form = {"content-type": "application/x-www-form-urlencoded"}
        with self.open("/", "POST", "note=milk", form) as added:
            self.assertEqual(added.status, 302)
        self.wait_for_backup()
        primary = self.status()["primary"]
        for verb in "kill", "start":
            onefold("dev", "node", verb, primary, "--data-dir", HOME / "data")
        self.assertIn(b"<p>milk</p>", self.get("/"))


class Hardships(Deployed, unittest.TestCase):
    MODULE, FILES, PORT = "python-web", "flask", BASE_PORT + 130

    def test_a_computation_moves_and_its_limit_costs_only_the_request(self):
        self.wait_for_backup()
        before = int(self.get("/count"))
        with ThreadPoolExecutor() as pool:
            computed = pool.submit(self.get, "/compute/3")
            time.sleep(1)
            self.service("move")
            self.assertEqual(int(computed.result()), before + 1)
        self.service("set", "--compute-seconds=1")
        self.addCleanup(self.service, "set", "--compute-seconds=30")
        with self.open("/compute/100") as stopped:
            self.assertEqual(stopped.status, 500)
        self.assertIn("--compute-seconds", self.service("logs"))
        self.assertEqual(int(self.get("/count")), before + 2)

    def buy(self, chance):
        """Sends a request in two parts, and leaves at some point. Returns the ticket that it has read."""
        request = b"POST /ticket HTTP/1.1\r\nhost: shop\r\ncontent-length: 4\r\n\r\nbody"
        cut, seen = chance.randrange(len(request)), b""
        address = ("127.0.0.1", self.PORT + chance.randrange(3))
        with suppress(OSError), socket.create_connection(address, PATIENCE_S) as connection:
            if chance.random() < 0.5:
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.sendall(request[:cut])
            time.sleep(chance.choice([0, 0, 0.2]))
            if chance.random() < 0.8:
                connection.sendall(request[cut:])
                connection.settimeout(5)
                for _ in range(chance.randrange(4)):
                    seen += connection.recv(4096)
                    time.sleep(chance.choice([0, 0.02]))
        time.sleep(0.01)
        return set(map(int, re.findall(rb"ticket (\d+)\n", seen)))

    def test_no_ticket_that_a_client_has_read_is_forgotten_or_sold_again(self):
        is_over = False

        def shop(seed):
            chance, tickets = random.Random(seed), []
            while not is_over:
                tickets.extend(self.buy(chance))
            return tickets

        with ThreadPoolExecutor() as pool:
            shoppers = [pool.submit(shop, seed) for seed in range(4)]
            try:
                for change in "--mode=durable", "--memory=512M", "--mode=pair", "--mode=durable":
                    self.wait_for_backup()
                    self.service("set", change)
                    self.wait_for_backup()
                    primary = self.status()["primary"]
                    for verb in "kill", "start":
                        time.sleep(2)
                        onefold("dev", "node", verb, primary, "--data-dir", HOME / "data")
                self.wait_for_backup()
            finally:
                is_over = True
        read = [ticket for shopper in shoppers for ticket in shopper.result()]
        self.assertGreater(len(read), 20)
        self.assertEqual(len(read), len(set(read)))

        (self.files / "static/style.css").write_text("new")
        self.service("restart", "--lose-memory", "--files", self.files)
        self.assertEqual(self.get("/static/style.css"), b"new")
        self.service("get", "/data", HOME / "copy")
        with closing(sqlite3.connect(HOME / "copy/shop.db")) as copy:
            self.assertLessEqual(
                set(read), {number for (number,) in copy.execute("select * from tickets")}
            )


if __name__ == "__main__":
    unittest.main()
