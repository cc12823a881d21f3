//! Keeps the modules and snapshots of services from being removed or overwritten by anybody but the services themselves.
//!
//! A durable log is trimmed up to the last snapshot, so a service whose files are tidied away is lost at its next
//! restart. A lost file can still be put or undeleted there, and a damaged one replaced by the bytes that it should have.

use futures::future::BoxFuture;
use onefold_files_client::router::{Router, SERVICES_BUCKET};
use onefold_files_namespace::{Command, FileRecord, Lookup, NewContent, Overwrite, Scope};
use onefold_replica::Consistency;

use crate::api::FilesError;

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
    let description = command.describe();
    let mut endangered = description.destroys.scopes_in(SERVICES_BUCKET);
    if let Some(overwrite) = description.overwrites
        && overwrite.bucket == SERVICES_BUCKET
        && changes_bytes(overwrite, router).await?
    {
        endangered.push(Scope::Key(overwrite.key.to_owned()));
    }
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

/// Whether there is a file to replace, and the new one is not known to have the same bytes.
async fn changes_bytes(overwrite: Overwrite<'_>, router: &Router<'_>) -> Result<bool, FilesError> {
    let new = match overwrite.content {
        NewContent::WithEtag(etag) => Some(etag.to_owned()),
        NewContent::OfFile(file) => etag_of(router, file.bucket(), file.key()).await?,
        NewContent::Unknown => None,
    };
    let old = etag_of(router, overwrite.bucket, overwrite.key).await?;
    Ok(old.is_some() && old != new)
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
