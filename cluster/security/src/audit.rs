//! Where every audit event is written: who changed what, and who was refused, as lines of JSON.
//!
//! The two have their own files and queues, so that anonymous clients cannot push administrators' changes out.

use std::fs::{self, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::join_all;
use onefold_authz::{AuditEvent, AuditLog, Outcome};
use onefold_console::ReadAudit;
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::Seldom;
use onefold_worker::spawn;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::{AccessControl, PEER_TIMEOUT};

/// A file of this size takes the place of the one before it.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// The extension of the one before.
const FORMER: &str = "1.jsonl";
/// Lines that wait for the disk; more are lost.
const WAITING_MAX: usize = 1024;
/// A longer target or reason is cut.
const FIELD_CHARACTERS_MAX: usize = 512;
/// Of a file's end, for the console: from one node, and from all.
const TAIL_BYTES_MAX: u64 = 128 << 10;
const TAILS_BYTES_MAX: u64 = 768 << 10;

methods! {
    /// The whole lines in so many last bytes of this node's refusals, or changes.
    466 ReadTail "audit.tail" (bool, u64) => Vec<String>, Peer on Cluster;
}

static LOST: Seldom = Seldom::new();
static REFUSED: Seldom = Seldom::new();

/// The two files of one node.
#[derive(Clone, Debug)]
pub(crate) struct AuditFiles {
    changes: Lines,
    refusals: Lines,
}

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer_node(ReadTail, control, async |control, _, asked| {
        control.security.audit.tail(asked).await
    });
    router.answer(ReadAudit, control, async |control, of_refusals| {
        let (control, members) = (&control, control.cluster.members());
        let asked = (of_refusals, TAILS_BYTES_MAX / members.len().max(1) as u64);
        let tails = members.into_iter().map(|id| async move {
            if id == control.id {
                return (id, control.security.audit.tail(asked).await.ok());
            }
            (id, control.peers.ask::<ReadTail>(id, &asked, PEER_TIMEOUT).await.ok())
        });
        Ok(join_all(tails).await)
    });
}

impl AuditFiles {
    pub(crate) fn start(data_dir: &Path) -> Self {
        let lines = |name| Lines::start(data_dir.join("audit").join(name));
        Self { changes: lines("changes.jsonl"), refusals: lines("refusals.jsonl") }
    }

    async fn tail(&self, (of_refusals, bytes): (bool, u64)) -> Result<Vec<String>, RemoteError> {
        let path = if of_refusals { &self.refusals } else { &self.changes }.path.clone();
        let read =
            tokio::task::spawn_blocking(move || last_lines(&path, bytes.min(TAIL_BYTES_MAX)));
        read.await
            .unwrap_or_else(|error| Err(error.into()))
            .map_err(|error| RemoteError::new(RemoteCode::Internal, error.to_string()))
    }
}

impl AuditLog for AuditFiles {
    fn record(&self, event: AuditEvent<'_>) {
        let Outcome::Refused(reason) = event.outcome else { return self.changes.add(&line(event)) };
        if REFUSED.is_due() {
            let from = event.context.origin.to_string();
            tracing::warn!(from, reason, "refused a client; audit/refusals.jsonl has each");
        }
        self.refusals.add(&line(event));
    }
}

fn line(AuditEvent { context, operation, target, outcome, created }: AuditEvent<'_>) -> Value {
    let user = context.subject.as_ref().map(|it| it.name.as_str()).or(context.user.as_deref());
    let text = target.to_string();
    let target = if text.len() > FIELD_CHARACTERS_MAX { cut(&text).into() } else { target };
    let (outcome, reason) = match outcome {
        Outcome::Asked => ("asked", None),
        Outcome::Done => ("done", None),
        Outcome::Failed(reason) => ("failed", Some(reason)),
        Outcome::Refused(reason) => ("refused", Some(reason)),
    };
    let mut line = json!({
        "time_ms": crate::now().as_millis() as u64,
        "user": user.map(cut),
        "role": context.role(),
        "from": context.origin.to_string(),
        "action": cut(operation),
        "target": target,
        "outcome": outcome,
        "reason": reason.map(cut),
    });
    if let Some(name) = created {
        line["made"] = name.into();
    }
    line
}

fn cut(text: &str) -> String {
    text.chars().take(FIELD_CHARACTERS_MAX).collect()
}

/// The queue in front of one file.
#[derive(Clone, Debug)]
struct Lines {
    sender: mpsc::Sender<String>,
    path: PathBuf,
}

impl Lines {
    fn start(path: PathBuf) -> Self {
        let (sender, mut receiver) = mpsc::channel::<String>(WAITING_MAX);
        let queue = Self { sender, path: path.clone() };
        spawn(async move {
            let mut lines = Vec::new();
            while receiver.recv_many(&mut lines, WAITING_MAX).await > 0 {
                let (path, text) = (path.clone(), std::mem::take(&mut lines).concat());
                if let Ok(Err(error)) =
                    tokio::task::spawn_blocking(move || append(&path, &text)).await
                    && LOST.is_due()
                {
                    tracing::warn!("lines of the audit log are lost: {error}");
                }
            }
        });
        queue
    }

    fn add(&self, line: &Value) {
        if self.sender.try_send(format!("{line}\n")).is_err() && LOST.is_due() {
            tracing::warn!(
                "lines of the audit log are lost: they come faster than the disk takes them"
            );
        }
    }
}

fn append(path: &Path, text: &str) -> io::Result<()> {
    match fs::metadata(path) {
        Ok(file) if file.len() + text.len() as u64 > FILE_BYTES_MAX => {
            fs::rename(path, path.with_extension(FORMER))?
        }
        Ok(_) => {}
        Err(_) => path.parent().map_or(Ok(()), fs::create_dir_all)?,
    }
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)?.write_all(text.as_bytes())
}

/// Those that are cut off, by the bound or by a crash, are left out.
fn last_lines(path: &Path, bytes: u64) -> io::Result<Vec<String>> {
    let mut tail = Vec::new();
    for path in [path, &path.with_extension(FORMER)] {
        let mut file = match fs::File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            file => file?,
        };
        let (wanted, mut earlier) = (bytes - tail.len() as u64, Vec::new());
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(wanted)))?;
        file.take(wanted).read_to_end(&mut earlier)?;
        tail = [earlier, tail].concat();
    }
    let is_whole = |line: &&str| line.parse::<Value>().is_ok_and(|it| it.is_object());
    Ok(String::from_utf8_lossy(&tail).lines().filter(is_whole).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_lines_are_whole_and_span_both_files() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("changes.jsonl");
        assert!(last_lines(&path, 22).expect("nothing is no error").is_empty());
        append(&path.with_extension(FORMER), "{\"a\":1}\n{\"a\":2}\n").expect("written");
        append(&path, "{\"a\":3}\n{").expect("written");
        assert_eq!(last_lines(&path, 22).expect("read"), [r#"{"a":2}"#, r#"{"a":3}"#]);
    }

    #[test]
    fn two_bounded_files_keep_the_newest_lines() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("changes.jsonl");
        for mark in ["a", "b", "c"] {
            append(&path, &mark.repeat(FILE_BYTES_MAX as usize / 2 + 1)).expect("written");
        }
        let first = |name| fs::read(folder.path().join(name)).expect("it is there")[0];
        assert_eq!([first("changes.1.jsonl"), first("changes.jsonl")], *b"bc");
        assert_eq!(fs::read_dir(folder.path()).expect("listed").count(), 2);
    }
}
