//! `onefold user logins` and `onefold user revoke-login`.

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use onefold_admin::{LoginId, LoginInfo, Logins};
use onefold_client::Client;
use serde_json::json;

use crate::output::{Format, print_outcome, print_rows, time};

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
    client.revoke_logins(&name, logins).await?;
    let revoked = if let Logins::One(id) = logins { id.to_string() } else { "all".to_owned() };
    print_outcome(format, &json!({ "user": name, "revoked": revoked }), &text)
}

/// The cluster takes any identifier, so a typo would look like a login that is revoked.
async fn listed(client: &Client, user: &str, id: LoginId) -> anyhow::Result<LoginId> {
    ensure!(
        client.logins(user).await?.iter().any(|login| login.id == id),
        "{user} has no login {id}; see `onefold user logins {user}`, or give --certificate or --all"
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
