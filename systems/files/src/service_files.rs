//! Keeps the modules and snapshots of services from being removed by anybody but the services themselves.
//!
//! A durable log is trimmed up to the last snapshot, so a service whose files are tidied away is lost at its next
//! restart. Whole files can still be put and undeleted there, which is how a damaged one is brought back.

use futures::future::BoxFuture;
use onefold_files_client::router::SERVICES_BUCKET;
use onefold_files_namespace::{Command, Scope};

use crate::api::mount::Operation;
use crate::api::{FilePath, FilesError};

/// Knows which folders of the services' bucket are in use.
pub trait ServiceFolders: Send + Sync {
    /// The name of each service, and what the keys of its files begin with.
    fn in_use(&self) -> BoxFuture<'_, Result<Vec<(String, String)>, FilesError>>;
}

/// Refuses a command that would take a file from a service.
pub(crate) async fn check(
    command: &Command,
    folders: &dyn ServiceFolders,
) -> Result<(), FilesError> {
    let endangered = endangered_by(command);
    if endangered.is_empty() {
        return Ok(());
    }
    for (service, folder) in folders.in_use().await? {
        if endangered
            .iter()
            .any(|scope| scope.start().starts_with(&folder) || scope.contains(&folder))
        {
            let reason = format!(
                "the service {service} needs its module and state in /{SERVICES_BUCKET}; they go with `onefold \
                 service remove {service}`"
            );
            return Err(FilesError::Invalid { reason });
        }
    }
    Ok(())
}

/// The parts of the services' bucket that a command removes, moves away or changes in place.
fn endangered_by(command: &Command) -> Vec<Scope> {
    match command {
        Command::Keeping(command)
        | Command::Guarded { command, .. }
        | Command::Requested { command, .. } => endangered_by(command),
        Command::Remove { bucket, keys, .. } if bucket == SERVICES_BUCKET => {
            keys.iter().cloned().map(Scope::Key).collect()
        }
        Command::RemoveVersions { bucket, targets } | Command::Expire { bucket, targets }
            if bucket == SERVICES_BUCKET =>
        {
            targets.iter().map(|target| Scope::Key(target.key.clone())).collect()
        }
        Command::RemovePrefix { bucket, prefix, .. } if bucket == SERVICES_BUCKET => {
            vec![Scope::Prefix(prefix.clone())]
        }
        Command::Append { bucket, key, .. } | Command::WriteAt { bucket, key, .. }
            if bucket == SERVICES_BUCKET =>
        {
            vec![Scope::Key(key.clone())]
        }
        Command::Rename { from: path, .. } | Command::Truncate { file: path, .. } => {
            scopes_of(&[path])
        }
        Command::Replace { from, to } => scopes_of(&[from, to]),
        // The folders of services that were deployed since would make way for the former content.
        Command::Exchange(path) if path.is_bucket() => scopes_of(&[path]),
        Command::Mount(mount) if mount.bucket == SERVICES_BUCKET => match mount.operation {
            Operation::Begin { .. }
            | Operation::Renew(_)
            | Operation::End
            | Operation::Evict(_)
            | Operation::Lock { .. }
            | Operation::Close(_) => Vec::new(),
            _ => vec![Scope::Prefix(String::new())],
        },
        _ => Vec::new(),
    }
}

fn scopes_of(paths: &[&FilePath]) -> Vec<Scope> {
    let inside = paths.iter().filter(|path| path.bucket() == SERVICES_BUCKET);
    inside.map(|path| Scope::of(path.key())).collect()
}
