//! The notice that a group was removed because it was lost.
//!
//! To backups and standbys such a removal would look like a user's deletion, and they would give up the last copy.

use onefold_records::schema;
use onefold_transport::RemoteError;

use crate::level::unavailable;
use crate::member::Membership;

/// Writes the notice. It has to precede the removal, so that no image lacks both the group and the notice.
pub(super) async fn note(member: &Membership, what: String) -> Result<(), RemoteError> {
    schema::LOSS.of().set(&member.system, &what).await.map_err(unavailable)
}
