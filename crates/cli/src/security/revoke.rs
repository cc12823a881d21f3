//! `onefold user logins` and `onefold user revoke-login`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use onefold_admin::ReportParts;
use onefold_admin::{LoginId, LoginInfo, Logins};
use onefold_client::{Client, ClientError};
use onefold_tls::Role;
use onefold_types::ClusterId;
use serde_json::json;
use tokio::time::timeout;

use crate::output::{Format, print_outcome, print_rows, time};

/// Most access keys that a warning names.
const NAMED_KEYS_MAX: usize = 20;
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Which logins to revoke.
#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("which").required(true))]
pub struct RevokeArgs {
    /// The user.
    name: String,
    /// The login, as `onefold user logins` lists it.
    #[arg(group = "which")]
    id: Option<LoginId>,
    /// The login's file, or its certificate alone, for one that is not listed.
    #[arg(long, group = "which", value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// Every login that the user has now, listed or not, and its unused tokens.
    #[arg(long, group = "which")]
    all: bool,
}

impl RevokeArgs {
    /// What the command ends.
    pub fn consequence(&self) -> String {
        let which = if self.all { "all logins" } else { "a login" };
        format!("ends {which} of {} permanently", self.name)
    }
}

pub(super) async fn list(client: &Client, user: &str, format: Format) -> anyhow::Result<()> {
    let row = |login: &LoginInfo| {
        let state = if login.is_revoked { "yes" } else { "" };
        let [issued, expires] =
            [login.issued_s, login.expires_s].map(|it| time(it.saturating_mul(1000)));
        vec![login.id.to_string(), issued, expires, state.to_owned()]
    };
    print_rows(format, &["id", "issued", "expires", "revoked"], &client.logins(user).await?, row)
}

pub(super) async fn run(
    arguments: RevokeArgs,
    client: &Client,
    format: Format,
) -> anyhow::Result<()> {
    let RevokeArgs { name, id, certificate, all } = arguments;
    let (logins, text) = if all {
        (Logins::All, format!("all logins of {name} are revoked"))
    } else {
        let id = match certificate {
            Some(file) => id_in(&file, &name)?,
            None => listed(client, &name, id.context("name a login")?).await?,
        };
        (Logins::One(id), format!("the login {id} of {name} is revoked"))
    };
    client.revoke_logins(&name, logins).await.map_err(|error| advise_at_standby(error, &name))?;
    warn_of_standbys(client, &name).await;
    let revoked = if let Logins::One(id) = logins { id.to_string() } else { "all".to_owned() };
    print_outcome(format, &json!({ "user": name, "revoked": revoked }), &text)
}

/// A standby takes no change of its own administrators, and its primary may not know them.
pub(super) fn advise_at_standby(error: ClientError, user: &str) -> anyhow::Error {
    if !error.to_string().contains("is a standby") {
        return error.into();
    }
    let advice = format!(
        "removing {user:?} at the primary also removes it here; if only this site has that user, first add it there"
    );
    anyhow::Error::new(error).context(advice)
}

/// The access keys without a user, if this user is an administrator and so may have made them. None if the cluster does
/// not tell.
pub(super) async fn keys_known_to(client: &Client, user: &str) -> Vec<String> {
    let search = async {
        let users = client.users().await?;
        if !users.iter().any(|known| known.name == user && known.role == Role::Admin) {
            return Ok(Vec::new());
        }
        let holders = client.rights().await?;
        let owned = BTreeSet::from_iter(holders.into_iter().flat_map(|info| info.access_keys));
        let keys = client.s3_keys().await?.into_iter().map(|key| key.access_key);
        Ok::<_, ClientError>(keys.filter(|key| !owned.contains(key)).collect())
    };
    search.await.unwrap_or_default()
}

pub(super) fn warn_of_keys(user: &str, keys: &[String]) {
    if keys.is_empty() {
        return;
    }
    let named = &keys[..keys.len().min(NAMED_KEYS_MAX)];
    let further = if named.len() < keys.len() { " and more" } else { "" };
    eprintln!(
        "warning: {user:?} was an administrator, and may know the secrets of access keys without a user, which go on \
         working: {named:?}{further}. The audit log says who made each; end them with `onefold s3 key rotate` or `remove`"
    );
}

/// A standby that follows with a login which has just ended hears of no later change.
pub(super) async fn warn_of_standbys(client: &Client, user: &str) {
    for standby in standbys(client).await {
        eprintln!(
            "warning: the standby {standby} follows within a round, also for its own administrator {user:?} if it has \
             one; see `onefold standby status` there. If it follows with a login of {user:?}, it has stopped, and needs \
             `onefold standby follow --from-login` with another one"
        );
    }
}

/// The standbys of the cluster. Who has ended their own login is told of none.
async fn standbys(client: &Client) -> Vec<ClusterId> {
    let mut parts = ReportParts::default();
    parts.health = true;
    let Ok(Ok(report)) = timeout(REPORT_TIMEOUT, client.report(parts)).await else {
        return Vec::new();
    };
    report.standby_lags.iter().map(|lag| lag.cluster).collect()
}

/// The cluster takes any identifier, so a typo would look like a login that is revoked.
async fn listed(client: &Client, user: &str, id: LoginId) -> anyhow::Result<LoginId> {
    if client.logins(user).await?.iter().any(|login| login.id == id) {
        return Ok(id);
    }
    ensure!(
        !standbys(client).await.is_empty(),
        "{user} has no login {id}; see `onefold user logins {user}`, or give --certificate or --all"
    );
    eprintln!(
        "warning: this cluster has not issued {id}; check with `onefold user logins {user}` at the standby"
    );
    Ok(id)
}

fn id_in(file: &Path, user: &str) -> anyhow::Result<LoginId> {
    let read = || anyhow::Ok(onefold_tls::subject_of_pem(&std::fs::read_to_string(file)?)?);
    let subject =
        read().with_context(|| format!("cannot read a certificate in {}", file.display()))?;
    ensure!(
        subject.name == user,
        "{} is a login of {:?}, not of {user}",
        file.display(),
        subject.name
    );
    subject.login.context("the certificate has no key")
}
