//! What the machine allows a large transfer.

use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fmt, thread};

use anyhow::{Context, Result};
use onefold_bench_common::process::mib;
use onefold_bench_common::tls::Transport;
use onefold_bench_common::{NODES, loopback};
use onefold_disk::{BufferPool, reopen_direct};

use crate::large::{AT_ONCE, at_once};
use crate::processes::run;

/// How long the network's limit is measured.
const LOOPBACK_DURATION: Duration = Duration::from_secs(2);

/// Rates in MiB a second.
pub(crate) struct Machine {
    buffered: f64,
    direct: f64,
    loopback: f64,
    /// On one core.
    cipher: f64,
    cores: usize,
}

impl Machine {
    /// Measures with files of so many bytes, made of those of `source`.
    pub(crate) fn measure(folder: &Path, source: &[u8], bytes: usize) -> Result<Self> {
        Ok(Self {
            direct: write_rate(folder, source, bytes, true)?,
            loopback: at_once(AT_ONCE, |_| loopback::stream(LOOPBACK_DURATION))?.iter().sum(),
            buffered: write_rate(folder, source, bytes, false)?,
            cipher: cipher_rate()?,
            cores: thread::available_parallelism()?.get(),
        })
    }

    /// The rate of puts at which the disk is busy, when it gets so many bytes for each of theirs.
    pub(crate) fn put_limit(&self, redundancy: f64) -> f64 {
        self.buffered.max(self.direct) / redundancy
    }

    /// The rate of gets at which sockets and the cipher alone keep the cores busy, when each byte
    /// passes so many connections. Both ends of each are on this machine.
    pub(crate) fn get_limit(&self, hops: f64, transport: Transport) -> f64 {
        let cipher = match transport {
            Transport::Tls => 2.0 / (self.cipher * self.cores as f64),
            Transport::Plain => 0.0,
        };
        1.0 / (hops * (1.0 / self.loopback + cipher))
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { buffered, direct, loopback, cipher, .. } = self;
        write!(
            f,
            "MiB/s: the disk takes {buffered:.0} buffered and {direct:.0} direct; {AT_ONCE} streams on \
             loopback {loopback:.0}; OpenSSL's AES-128-GCM {cipher:.0} a core"
        )
    }
}

/// Of a file for each node, all written at once and synced at their ends.
fn write_rate(folder: &Path, source: &[u8], bytes: usize, is_direct: bool) -> Result<f64> {
    static BUFFERS: BufferPool = BufferPool::of_whole_pages(NODES);
    let start = Instant::now();
    // They are removed after the time is taken.
    let _files = at_once(NODES, |_| {
        let file = tempfile::tempfile_in(folder)?;
        let mut file = reopen_direct(&file).filter(|_| is_direct).unwrap_or(file);
        let mut buffer = BUFFERS.take().context("no memory for a buffer")?;
        let length = buffer.len();
        buffer.copy_from_slice(&source[..length]);
        for at in (0..bytes).step_by(length) {
            file.write_all(&buffer[..length.min(bytes - at)])?;
        }
        file.sync_data()?;
        Ok(file)
    })?;
    Ok(mib((NODES * bytes) as u64) / start.elapsed().as_secs_f64())
}

/// The speed of the cipher that the client offers, in records of TLS's size.
fn cipher_rate() -> Result<f64> {
    let mut openssl = Command::new("openssl");
    openssl.args(["speed", "-mr", "-seconds", "1", "-bytes", "16384", "-evp", "aes-128-gcm"]);
    let output = run(openssl, "")?;
    let rate = output.lines().find_map(|line| line.strip_prefix("+F:")?.rsplit(':').next());
    Ok(mib(rate.context("openssl speed names no rate")?.parse::<f64>()? as u64))
}
