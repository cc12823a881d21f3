//! A node's part of a support bundle.
//!
//! It has no secrets because it is made only of named settings, the metrics and the log: no
//! file, variable or command line is read.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::doctor::{GetSupportBundle, SupportBundle};
use onefold_transport::{RemoteCode, RemoteError, Router};
use parking_lot::Mutex;

use crate::metrics::Metrics;

/// Most bytes of the log that a process keeps in memory.
const LOG_BYTES_MAX: usize = 1 << 20;
const FETCH_TIMEOUT: Duration = Duration::from_secs(8);

/// One for the process, as its log is.
static RECENT: Mutex<VecDeque<u8>> = Mutex::new(VecDeque::new());

/// Takes the lines of the process's log that support bundles shall have, and keeps the newest.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecentLog;

impl io::Write for RecentLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        keep(&mut RECENT.lock(), bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Makes room by whole lines.
fn keep(log: &mut VecDeque<u8>, bytes: &[u8]) {
    let bytes = &bytes[..bytes.len().min(LOG_BYTES_MAX)];
    while log.len() + bytes.len() > LOG_BYTES_MAX {
        let line = log.iter().position(|byte| *byte == b'\n').map_or(log.len(), |end| end + 1);
        log.drain(..line);
    }
    log.extend(bytes);
}

/// Answers with the part of any node. `settings` are what this one was started with.
pub fn register(metrics: &Arc<Metrics>, settings: BTreeMap<String, String>, router: &mut Router) {
    let state = (metrics.clone(), Arc::new(settings));
    router.answer(GetSupportBundle, &state, async |(metrics, settings), of| {
        let failed = |reason: String| RemoteError::new(RemoteCode::Unavailable, reason);
        let member = metrics.local.member.clone();
        if of != member.id {
            let answer = member.peers.ask::<GetSupportBundle>(of, &of, FETCH_TIMEOUT).await;
            return answer.map_err(|error| failed(error.to_string()));
        }
        let make = move || SupportBundle {
            settings: (*settings).clone(),
            metrics: metrics.render_with_process(),
            log: recent_log(),
        };
        tokio::task::spawn_blocking(make).await.map_err(|error| failed(error.to_string()))
    });
}

fn recent_log() -> String {
    let log = Vec::from(RECENT.lock().clone());
    String::from_utf8_lossy(&log).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_lines_give_way_whole() {
        let mut log = VecDeque::new();
        for number in 0..100_000 {
            keep(&mut log, format!("this is line {number}\n").as_bytes());
        }
        let text = String::from_utf8(log.clone().into()).expect("text");
        assert!(text.starts_with("this is line") && text.ends_with("line 99999\n"));
        assert!((LOG_BYTES_MAX - 20..=LOG_BYTES_MAX).contains(&text.len()));
        keep(&mut log, &vec![b'x'; 2 * LOG_BYTES_MAX]);
        assert_eq!(log.len(), LOG_BYTES_MAX);
    }
}
