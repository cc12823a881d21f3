//! Where every audit event is written: who changed what, and who was refused, as lines of JSON.
//!
//! The two have their own files and queues, so that anonymous clients cannot push administrators' changes out.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use onefold_authz::{AuditEvent, AuditLog, Outcome};
use onefold_types::Seldom;
use serde_json::{Value, json};
use tokio::sync::mpsc;

/// A file of this size takes the place of the one before it.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// Lines that wait for the disk; more are lost.
const WAITING_MAX: usize = 1024;
/// A longer target or reason is cut.
const FIELD_CHARACTERS_MAX: usize = 512;

static LOST: Seldom = Seldom::new();
static REFUSED: Seldom = Seldom::new();

/// The two files of one node.
#[derive(Clone, Debug)]
pub(crate) struct AuditFiles {
    changes: Lines,
    refusals: Lines,
}

impl AuditFiles {
    pub(crate) fn start(data_dir: &Path) -> Self {
        let lines = |name| Lines::start(data_dir.join("audit").join(name));
        Self { changes: lines("changes.jsonl"), refusals: lines("refusals.jsonl") }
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
struct Lines(mpsc::Sender<String>);

impl Lines {
    fn start(path: PathBuf) -> Self {
        let (sender, mut receiver) = mpsc::channel::<String>(WAITING_MAX);
        tokio::spawn(async move {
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
        Self(sender)
    }

    fn add(&self, line: &Value) {
        if self.0.try_send(format!("{line}\n")).is_err() && LOST.is_due() {
            tracing::warn!(
                "lines of the audit log are lost: they come faster than the disk takes them"
            );
        }
    }
}

fn append(path: &Path, text: &str) -> io::Result<()> {
    match fs::metadata(path) {
        Ok(file) if file.len() + text.len() as u64 > FILE_BYTES_MAX => {
            fs::rename(path, path.with_extension("1.jsonl"))?
        }
        Ok(_) => {}
        Err(_) => path.parent().map_or(Ok(()), fs::create_dir_all)?,
    }
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)?.write_all(text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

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
