//! Which names users, groups and providers can have.

use onefold_transport::RemoteError;
use onefold_types::Feature;

use crate::{AccessControl, invalid};

/// OpenID Connect's bound for a subject, which is also that of an address.
const NAME_BYTES_MAX: usize = 255;
const PLAIN_NAME_BYTES_MAX: usize = 64;

/// Whether a provider can have this name. Releases up to 0.4.0 know no other names of users and groups either.
pub(crate) fn is_plain_name(name: &str) -> bool {
    (1..=PLAIN_NAME_BYTES_MAX).contains(&name.len())
        && name.chars().all(|sign| sign.is_ascii_alphanumeric() || "-_.@".contains(sign))
}

/// Whether a user or a group can have this name: any text that does not move the cursor or turn the writing around.
pub(crate) fn is_name(name: &str) -> bool {
    let is_obeyed = |sign: char| {
        sign.is_control() || matches!(sign, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    name.len() <= NAME_BYTES_MAX && !name.trim().is_empty() && !name.contains(is_obeyed)
}

/// Refuses a name that a new user or group cannot have in this cluster.
pub(crate) async fn check(
    control: &AccessControl,
    kind: &str,
    name: &str,
) -> Result<(), RemoteError> {
    if !is_name(name) {
        return invalid(format!(
            "no {kind} can be named {name:?}; a name has 1 to {NAME_BYTES_MAX} bytes, and no control character"
        ));
    }
    if is_plain_name(name) {
        return Ok(());
    }
    // An older node would take a star in the name for one of a policy's own.
    let what = "a name with other signs than letters, digits, -, _, . and @, or with over 64";
    control.cluster.require_feature(Feature::TextNames, what).await
}
