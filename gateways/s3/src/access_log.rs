//! The access log: the lines that wait, and the file that they go to. A request never waits for it.

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use onefold_types::Seldom;
use onefold_worker::{Worker, blocking};
use parking_lot::Mutex;

/// Further lines are dropped. At 400 bytes a line, these are 20,000.
const WAITING_BYTES_MAX: usize = 8 << 20;
/// A file of this size takes the place of the one before it.
const FILE_BYTES_MAX: u64 = 256 << 20;
const WRITE_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node that stops waits for its last lines.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(1);

/// The path that stands for standard output.
const STANDARD_OUTPUT: &str = "-";

/// The log's file cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write the access log {path:?}: {source}; check --access-log and the room there")]
pub struct AccessLogError {
    path: PathBuf,
    source: io::Error,
}

#[derive(Default)]
struct Waiting {
    text: Vec<u8>,
    lines: u64,
    /// Lines that were dropped since the log last said so.
    untold: u64,
}

/// The access log of a node.
pub struct AccessLog {
    path: PathBuf,
    waiting: Mutex<Waiting>,
    /// Held while writing. Says whether the last write may have left half a line.
    is_torn: Mutex<bool>,
    written_lines: AtomicU64,
    dropped_lines: AtomicU64,
}

impl AccessLog {
    /// A log in this file, which is created; with `-`, on standard output.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn open(path: &Path) -> Result<Self, AccessLogError> {
        let log = Self {
            path: path.to_owned(),
            waiting: Mutex::default(),
            is_torn: Mutex::default(),
            written_lines: AtomicU64::default(),
            dropped_lines: AtomicU64::default(),
        };
        log.append(&[])?;
        Ok(log)
    }

    /// Lines of requests that were written.
    pub fn written_lines(&self) -> u64 {
        self.written_lines.load(Ordering::Relaxed)
    }

    /// Lines of requests that found no room, or could not be written.
    pub fn dropped_lines(&self) -> u64 {
        self.dropped_lines.load(Ordering::Relaxed)
    }

    /// Writes the lines as they come. Never ends.
    pub async fn run(self: Arc<Self>, worker: &Worker) {
        let complaint = Seldom::new();
        loop {
            tokio::time::sleep(WRITE_INTERVAL).await;
            if self.waiting.lock().lines == 0 {
                continue;
            }
            let log = self.clone();
            let outcome = worker.attempt(blocking(move || log.write_waiting())).await;
            if let Err(error) = outcome
                && complaint.is_due()
            {
                tracing::warn!("{error}");
            }
        }
    }

    /// Writes the last lines, unless the output is stuck.
    pub async fn flush(self: Arc<Self>) {
        let writing = blocking(move || self.write_waiting());
        if let Ok(Err(error)) = tokio::time::timeout(LAST_LINES_TIMEOUT, writing).await {
            tracing::warn!("{error}");
        }
    }

    pub(crate) fn add(&self, line: &str) {
        let mut waiting = self.waiting.lock();
        if waiting.text.len() + line.len() >= WAITING_BYTES_MAX {
            waiting.untold += 1;
            self.dropped_lines.fetch_add(1, Ordering::Relaxed);
            return;
        }
        waiting.text.extend_from_slice(line.as_bytes());
        waiting.text.push(b'\n');
        waiting.lines += 1;
    }

    fn write_waiting(&self) -> Result<(), AccessLogError> {
        let mut is_torn = self.is_torn.lock();
        let Waiting { mut text, lines, untold } = std::mem::take(&mut *self.waiting.lock());
        if *is_torn {
            text.insert(0, b'\n');
        }
        if untold > 0 {
            let gap = format!("{{\"time\":\"{}\",\"dropped_lines\":{untold}}}\n", timestamp());
            text.extend_from_slice(gap.as_bytes());
        }
        let outcome = self.append(&text);
        *is_torn = outcome.is_err();
        if outcome.is_ok() {
            self.written_lines.fetch_add(lines, Ordering::Relaxed);
        } else {
            self.dropped_lines.fetch_add(lines, Ordering::Relaxed);
            self.waiting.lock().untold += untold + lines;
        }
        outcome
    }

    fn append(&self, text: &[u8]) -> Result<(), AccessLogError> {
        let written = if self.path == Path::new(STANDARD_OUTPUT) {
            io::stdout().write_all(text)
        } else {
            file_with_room(&self.path).and_then(|mut file| file.write_all(text))
        };
        written.map_err(|source| AccessLogError { path: self.path.clone(), source })
    }
}

/// Opened for each write, so that logrotate needs to send no signal. Links and devices are never renamed.
fn file_with_room(path: &Path) -> io::Result<File> {
    let found = fs::symlink_metadata(path);
    if found.is_ok_and(|file| file.is_file() && file.len() >= FILE_BYTES_MAX) {
        fs::rename(path, path.with_added_extension("1"))?;
    }
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

/// Now, as in RFC 3339.
pub(crate) fn timestamp() -> String {
    humantime::format_rfc3339_millis(SystemTime::now().max(UNIX_EPOCH)).to_string()
}

impl fmt::Debug for AccessLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessLog").field("path", &self.path).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_dropped_is_counted_and_told() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("access.jsonl");
        let log = AccessLog::open(&path).unwrap();
        let large = "x".repeat(WAITING_BYTES_MAX / 2);
        for line in [&large, &large, "small"] {
            log.add(line);
        }
        fs::remove_dir_all(folder.path()).unwrap();
        assert!(log.write_waiting().is_err());

        fs::create_dir(folder.path()).unwrap();
        log.add("later");
        log.write_waiting().unwrap();
        let text = fs::read_to_string(&path).unwrap();
        assert!(
            text.starts_with("\nlater\n") && text.ends_with("\"dropped_lines\":3}\n"),
            "{text}"
        );
        assert_eq!((log.written_lines(), log.dropped_lines()), (1, 3));
    }

    #[test]
    fn a_full_file_takes_the_place_of_the_one_before() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("access.jsonl");
        File::create(&path).unwrap().set_len(FILE_BYTES_MAX).unwrap();
        let log = AccessLog::open(&path).unwrap();
        log.add("new");
        log.write_waiting().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new\n");
        let former = fs::metadata(folder.path().join("access.jsonl.1")).unwrap();
        assert_eq!(former.len(), FILE_BYTES_MAX);
    }
}
