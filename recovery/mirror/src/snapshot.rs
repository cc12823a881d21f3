//! Saving all that an etcd API holds in a file of etcd's form.

use std::path::Path;

use onefold_copy::{Observer, Unit};
use onefold_etcd::proto::etcdserverpb::SnapshotRequest;
use onefold_etcd::proto::etcdserverpb::maintenance_client::MaintenanceClient;
use tokio::io::AsyncWriteExt;

use crate::endpoint::{EtcdEndpoint, MESSAGE_BYTES_MAX, status_error};
use crate::import::Examined;
use crate::{Error, Result};

/// Saves a snapshot, which is checked before it gets its name.
///
/// # Errors
/// When the server fails, or the file cannot be written. Nothing is left of it then.
pub async fn save(source: &EtcdEndpoint, path: &Path, observer: &dyn Observer) -> Result<Examined> {
    let Some(name) = path.file_name() else {
        return Err(Error::Refused(format!("{} names no file", path.display())));
    };
    let partial = path.with_file_name(format!("{}.partial", name.to_string_lossy()));
    let saving = async {
        receive(source, &partial, observer).await?;
        let examined = Examined::open(partial.clone(), observer).await?;
        if !examined.file.has_digest() {
            return Err(Error::Source(
                "the snapshot came without its digest; try again".to_owned(),
            ));
        }
        onefold_disk::rename(&partial, path).map_err(Error::unwritable(path))?;
        Ok(examined)
    };
    let outcome = saving.await;
    if outcome.is_err() && tokio::fs::remove_file(&partial).await.is_err() {
        tracing::debug!("{} is left behind, or was not made", partial.display());
    }
    outcome
}

async fn receive(source: &EtcdEndpoint, path: &Path, observer: &dyn Observer) -> Result<()> {
    let unwritable = Error::unwritable(path);
    let mut client =
        MaintenanceClient::new(source.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let request = source.request(SnapshotRequest {});
    let mut pieces =
        client.snapshot(request).await.map_err(|status| status_error(&status))?.into_inner();
    let mut file = tokio::fs::File::create(path).await.map_err(unwritable)?;
    let mut progress = observer.gauge("saving", Unit::Bytes);
    let mut received = 0;
    while let Some(piece) = pieces.message().await.map_err(|status| status_error(&status))? {
        file.write_all(&piece.blob).await.map_err(unwritable)?;
        received += piece.blob.len() as u64;
        progress.set(received, received + piece.remaining_bytes);
    }
    file.flush().await.map_err(unwritable)?;
    onefold_disk::sync_all(&file.into_std().await, path).map_err(unwritable)
}
