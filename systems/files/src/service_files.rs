//! Keeps the modules and snapshots of services from being removed or overwritten by anybody but the services themselves.
//!
//! A durable log is trimmed up to the last snapshot, so a service whose files are tidied away is lost at its next
//! restart. A lost file can still be put or undeleted there, and a damaged one replaced by the bytes that it should have.

use futures::future::BoxFuture;
use onefold_files_client::router::{Router, SERVICES_BUCKET};
use onefold_files_namespace::{Command, FileRecord, Lookup, Scope};
use onefold_replica::Consistency;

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
    router: &Router<'_>,
) -> Result<(), FilesError> {
    let command = command.operation();
    let mut endangered = endangered_by(command);
    endangered.extend(overwritten_by(command, router).await?);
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

/// The file in the services' bucket that a command replaces, unless the new one is known to have the same bytes.
async fn overwritten_by(
    command: &Command,
    router: &Router<'_>,
) -> Result<Option<Scope>, FilesError> {
    let (key, new) = match command {
        Command::PutFile { bucket, key, etag, .. } if bucket == SERVICES_BUCKET => {
            (key.as_str(), Some(etag.clone()))
        }
        Command::CompleteUpload { bucket, key, .. } if bucket == SERVICES_BUCKET => {
            (key.as_str(), None)
        }
        Command::Copy { from, to, .. }
        | Command::CopyVersion { from, version: None, to, .. }
        | Command::Rename { from, to, .. }
            if to.bucket() == SERVICES_BUCKET && !to.is_directory() =>
        {
            (to.key(), etag_of(router, from.bucket(), from.key()).await?)
        }
        Command::CopyVersion { to, .. } if to.bucket() == SERVICES_BUCKET => (to.key(), None),
        _ => return Ok(None),
    };
    let old = etag_of(router, SERVICES_BUCKET, key).await?;
    Ok((old.is_some() && old != new).then(|| Scope::Key(key.to_owned())))
}

async fn etag_of(
    router: &Router<'_>,
    bucket: &str,
    key: &str,
) -> Result<Option<String>, FilesError> {
    let lookup = Lookup::File(bucket.to_owned(), key.to_owned());
    // Boxed, since every write would otherwise carry the state of this rare lookup.
    match Box::pin(router.look_up(lookup, Consistency::Linearizable)).await {
        Err(FilesError::NoSuchKey { .. } | FilesError::NoSuchBucket { .. }) => Ok(None),
        found => Ok(Some(FileRecord::try_from(found?)?.info.etag)),
    }
}

/// The parts of the services' bucket that a command removes, moves away or changes in place.
fn endangered_by(command: &Command) -> Vec<Scope> {
    match command {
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
        Command::Publish { marker, to, replaces_folders: true }
            if marker.bucket() == SERVICES_BUCKET =>
        {
            vec![Scope::Prefix(to.clone())]
        }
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
