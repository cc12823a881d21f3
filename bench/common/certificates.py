"""Certificates for peers, and those that Onefold makes itself."""

import ssl
import subprocess
from dataclasses import dataclass
from pathlib import Path

SCRIPT = Path(__file__).with_name("certificates.sh")


@dataclass(frozen=True)
class Certificates:
    """PEM files of an authority and of a certificate that it has signed."""

    authority: Path
    certificate: Path
    key: Path

    def client_context(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.authority)
        context.load_cert_chain(self.certificate, self.key)
        return context


def create(folder: Path) -> Certificates:
    """New ones, for the servers and clients of a peer on loopback."""
    done = subprocess.run(["sh", SCRIPT], cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"openssl has failed; TLS needs its version 3: {done.stderr}")
    return Certificates(folder / "ca.pem", folder / "cert.pem", folder / "key.pem")


def of_onefold(data_dir: Path) -> Certificates:
    """The authority and the administrator's login, which a node writes while it starts."""
    login = data_dir / "tls/admin.pem"
    return Certificates(data_dir / "tls/ca.pem", login, login)


def describe(is_plain: bool) -> str:
    """The line of a result that says how it was measured."""
    return "connections: " + ("plaintext" if is_plain else "TLS, also between servers")
