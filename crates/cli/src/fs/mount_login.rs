//! Renewing the login of a mount, which may run for longer than a certificate lasts.

use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use onefold_client::Client;
use onefold_tls::Login;

const DAY: Duration = Duration::from_hours(24);

/// A login lasts for a year. It is renewed after a third of that, and a failure is logged in its last month.
const RENEWED_WITHIN: Duration = DAY.saturating_mul(243);
const REPORTED_WITHIN: Duration = DAY.saturating_mul(30);

/// Time between two looks at the login.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_hours(6);

fn time_left(login: &Login) -> Duration {
    let end = SystemTime::UNIX_EPOCH
        + Duration::from_secs(login.keys.expiry().unwrap_or(0).max(0).cast_unsigned());
    end.duration_since(SystemTime::now()).unwrap_or_default()
}

async fn renew(client: &Client, login: &Login, path: &Path) -> anyhow::Result<()> {
    let public_key = login.keys.public_key().context("it has no certificate")?;
    Ok(Login::replace_certificates(path, &client.renew_login(public_key).await?)?)
}

/// Renews the login in this file if that is due. Each new connection reads the file again.
pub(super) async fn renew_if_due(client: &Client, path: &Path) {
    let Ok(login) = Login::read(path) else { return };
    let left = time_left(&login);
    // A node renews its own login, which names no user.
    let is_of_user = login.keys.subject().is_some_and(|subject| subject.user.is_some());
    if is_of_user
        && left < RENEWED_WITHIN
        && let Err(error) = renew(client, &login, path).await
        && left < REPORTED_WITHIN
    {
        tracing::error!(
            "the login {} ends in {} hours and is not renewed: {error:#}; run `onefold login` for that file",
            path.display(),
            left.as_secs() / 3600
        );
    }
}
