//! Runs a module as it was built in plain Wasmtime, with real files and sockets.

use std::fs;
use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// It includes compiling an interpreter on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(900);

pub(crate) fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

/// Runs a tool that must succeed.
pub(crate) fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

pub(crate) struct Wasmtime {
    process: Child,
    address: SocketAddr,
    _root: TempDir,
}

impl Wasmtime {
    pub(crate) fn start(module: &Path) -> Option<Self> {
        let is_component = wasmparser::Parser::is_component(&fs::read(module).unwrap());
        let host = if is_component { "component" } else { "module" };
        let package = in_repository("target/wasmtime").join(host);
        if !onefold_untested::require(package.exists(), "Wasmtime, which .ci/tools installs") {
            return None;
        }
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("tmp")).unwrap();
        let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let process = Command::new("python3")
            .arg(in_repository(&format!("tests/wasmtime/{host}.py")))
            .args([module, root.path()])
            .arg(address.port().to_string())
            .env("PYTHONPATH", package)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        Some(Self { process, address, _root: root })
    }

    /// Waits until the program listens.
    pub(crate) fn connect(&mut self) -> TcpStream {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            assert_eq!(self.process.try_wait().unwrap(), None, "Wasmtime has ended");
            if let Ok(connection) = TcpStream::connect(self.address) {
                connection.set_read_timeout(Some(TIMEOUT)).unwrap();
                return connection;
            }
            assert!(Instant::now() < give_up, "Wasmtime does not listen");
            thread::sleep(Duration::from_millis(100));
        }
    }

    /// All that the program prints until it exits.
    pub(crate) fn printed(mut self) -> String {
        io::read_to_string(self.process.stdout.take().unwrap()).unwrap()
    }
}

impl Drop for Wasmtime {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
