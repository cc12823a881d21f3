//! Who changed what, and who was refused, as lines of JSON.
//!
//! The two have their own files and queues, so that strangers cannot push administrators' deeds out.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use onefold_tls::Subject;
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

/// Who asked for what. It holds no secret.
pub(super) struct Deed(Value);

impl Deed {
    pub(super) fn new(
        who: Option<&Subject>,
        from: impl ToString,
        action: &str,
        target: Value,
    ) -> Self {
        let (user, role, text) =
            (who.map(|it| cut(&it.name)), who.and_then(|it| it.role), target.to_string());
        let target = if text.len() > FIELD_CHARACTERS_MAX { cut(&text).into() } else { target };
        Self(
            json!({ "user": user, "role": role, "from": from.to_string(), "action": cut(action), "target": target }),
        )
    }

    /// Names what came of it, such as an access key.
    pub(super) fn made(mut self, name: Option<String>) -> Self {
        if let Some(name) = name {
            self.0["made"] = name.into();
        }
        self
    }

    /// Names a user who showed no certificate.
    pub(super) fn or_by(mut self, user: Option<&str>) -> Self {
        if self.0["user"].is_null() {
            self.0["user"] = json!(user.map(cut));
        }
        self
    }
}

#[derive(Clone, Debug)]
pub(super) struct Audit {
    changes: Lines,
    refusals: Lines,
}

impl Audit {
    pub(super) fn start(data_dir: &Path) -> Self {
        let lines = |name| Lines::start(data_dir.join("audit").join(name));
        Self { changes: lines("changes.jsonl"), refusals: lines("refusals.jsonl") }
    }

    pub(super) fn refused(&self, deed: &Deed, reason: &str) {
        if REFUSED.is_due() {
            tracing::warn!(
                from = deed.0["from"].as_str(),
                reason,
                "refused a client; audit/refusals.jsonl has each"
            );
        }
        self.refusals.add(deed.0.clone(), "refused", Some(reason));
    }

    /// For a change whose caller may leave before its end.
    pub(super) fn asked(&self, deed: &Deed) {
        self.changes.add(deed.0.clone(), "asked", None);
    }

    pub(super) fn ended(&self, deed: &Deed, error: Option<&str>, is_refused: bool) {
        match error {
            Some(reason) if is_refused => self.refused(deed, reason),
            Some(_) => self.changes.add(deed.0.clone(), "failed", error),
            None => self.changes.add(deed.0.clone(), "done", None),
        }
    }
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

    fn add(&self, mut line: Value, outcome: &str, reason: Option<&str>) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        line["time_ms"] = json!(now.as_millis() as u64);
        line["outcome"] = json!(outcome);
        line["reason"] = json!(reason.map(cut));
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
