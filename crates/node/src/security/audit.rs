//! Who changed what, and who was refused, as lines of JSON.
//!
//! The two have their own files and queues, so that strangers cannot push administrators' deeds out.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use onefold_admin as admin;
use onefold_transport::{Method, MethodId, RemoteError, Visitor, Witness};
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

/// What a call acts on, if it is one that is recorded. Never a secret.
fn target(method: MethodId, request: &[u8]) -> Option<Value> {
    macro_rules! of {
        ($($method:ident($request:pat) => $target:expr,)*) => {
            match method {
                $(admin::$method::ID => {
                    let $request: <admin::$method as Method>::Request = postcard::from_bytes(request).ok()?;
                    Some(json!($target))
                })*
                _ => None,
            }
        };
    }
    of! {
        InviteNode(_) => (),
        Redeem(claim) => if matches!(claim.claimant, admin::Claimant::Node(_)) { "node" } else { "login" },
        AddNode(node) => node,
        DrainNode(drain) => drain,
        RemoveNode(removal) => removal,
        AddUser((user, _)) => user,
        RemoveUser(name) => name,
        CreateKeyspace(new) => new.name,
        SetKeyspace(change) => change,
        DeleteKeyspace(name) => name,
        CreateS3Key(new) => new.access_key,
        CreateAccountKey(new) => (new.account, new.key.access_key),
        RemoveS3Key(access_key) => access_key,
        SetObjectOwnership(name) => name?,
        DeployService(new) => new.name,
        UpgradeService(name) => name,
        MoveService(name) => name,
        RemoveService(name) => name,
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

    pub(super) fn refused(&self, visitor: &Visitor, action: &str, port: Option<u16>, reason: &str) {
        if REFUSED.is_due() {
            tracing::warn!(from = %visitor.address, port, reason, "refused a client; audit/refusals.jsonl has each");
        }
        self.refusals.add(line(visitor, action, json!(port)), "refused", Some(reason));
    }

    /// Records a call now, since its caller may leave before the end, and again with its outcome.
    pub(super) fn witness(
        &self,
        visitor: &Visitor,
        method: MethodId,
        name: &str,
        request: &[u8],
    ) -> Option<Witness> {
        let line = line(visitor, name, target(method, request)?);
        let (audit, is_known) = (self.clone(), visitor.role().is_some());
        if is_known {
            audit.changes.add(line.clone(), "asked", None);
        }
        Some(Box::new(move |error: Option<&RemoteError>| match error {
            None => audit.changes.add(line, "done", None),
            Some(error) if is_known => audit.changes.add(line, "failed", Some(&error.message)),
            Some(error) => audit.refusals.add(line, "refused", Some(&error.message)),
        }))
    }
}

fn line(visitor: &Visitor, action: &str, target: Value) -> Value {
    let (user, text) = (visitor.subject.as_ref().map(|it| cut(&it.name)), target.to_string());
    let target = if text.len() > FIELD_CHARACTERS_MAX { cut(&text).into() } else { target };
    json!({ "user": user, "role": visitor.role(), "from": visitor.address.to_string(), "action": action, "target": target })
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
