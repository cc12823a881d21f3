//! The notice that a group was removed because it was lost.
//!
//! To backups and standbys such a removal would look like a user's deletion, and they would give up the last copy.

use onefold_kv::{Kv, PutRequest};
use onefold_transport::RemoteError;

use crate::level::unavailable;
use crate::member::Membership;

/// The key of the latest notice in the system keyspace. Its value says in words what was lost.
pub const LOSS_KEY: &str = "cluster/loss";

/// Writes the notice. It has to precede the removal, so that no image lacks both the group and the notice.
pub(super) async fn note(member: &Membership, what: String) -> Result<(), RemoteError> {
    member.system.put(PutRequest::new(LOSS_KEY, what)).await.map_err(unavailable)?;
    Ok(())
}
