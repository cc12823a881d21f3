//! `onefold provider`: where people sign in, and whose tokens programs bring.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use onefold_admin::words::duration;
use onefold_admin::{Provider, ProviderInfo, Secret, SubjectBinding};
use onefold_client::Client;
use onefold_tls::Role;
use serde_json::json;

use crate::output::{Format, fields_of, print_fields, print_outcome, print_rows};
use crate::text_file;

const FILE_BYTES_MAX: u64 = 512 << 10;

const HEAD: [&str; 7] = ["name", "issuer", "client", "session", "users", "signed in", "error"];

/// What can be done with identity providers.
#[derive(Subcommand)]
pub enum ProviderCommand {
    /// Trust an OpenID Connect provider, such as Keycloak or a Kubernetes cluster.
    Create(Box<AddArgs>),
    /// List the providers and their bindings, without secrets.
    List,
    /// Show one provider with all its settings and bindings, without secrets.
    Show {
        /// The provider.
        name: String,
    },
    /// Remove a provider. Its users and bound subjects lose all access; the users keep their names and grants.
    Remove {
        /// The provider.
        name: String,
    },
    /// Let a program that brings a provider's token to STS act as a user.
    Bind {
        /// The provider.
        name: String,
        /// The token's claim `sub`, such as system:serviceaccount:NAMESPACE:NAME. It may end in *.
        subject: String,
        /// The user whose rights the program gets.
        user: String,
    },
    /// Remove a binding. The temporary keys that came from it stop working.
    Unbind {
        /// The provider.
        name: String,
        /// The subject, as it was bound.
        subject: String,
    },
}

/// A new provider.
#[derive(Args)]
pub struct AddArgs {
    /// Its name in this cluster.
    name: String,
    /// Its issuer, exactly as in the claim `iss` of its tokens.
    #[arg(value_parser = crate::usage::url)]
    issuer: String,
    /// The client under which people sign in. Without one, only bound subjects get in.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// A file with that client's secret, unless it is a public client.
    #[arg(long, value_name = "FILE", requires = "client_id")]
    client_secret_file: Option<PathBuf>,
    /// An audience that tokens for STS may have, beside the client. May be repeated.
    #[arg(long, value_name = "AUDIENCE")]
    audience: Vec<String>,
    /// The scopes to ask for beside openid, separated by commas.
    #[arg(long, value_name = "SCOPES", value_delimiter = ',', default_value = "profile,email")]
    scope: Vec<String>,
    /// The claim that names a new user.
    #[arg(long, value_name = "CLAIM", default_value = "preferred_username")]
    user_claim: String,
    /// The claim that lists a person's groups. Dots lead into nested claims.
    #[arg(long, value_name = "CLAIM", default_value = "groups")]
    groups_claim: String,
    /// Put this in front of the names of its users and groups.
    #[arg(long, value_name = "TEXT", requires = "client_id")]
    prefix: Option<String>,
    /// Give a role to the members of one of its groups, such as platform=admin. May be repeated; the first that fits
    /// counts, and everybody else is a member.
    #[arg(long, value_name = "GROUP=ROLE", value_parser = role_of_group, requires = "client_id")]
    role: Vec<(String, Role)>,
    /// Let only the members of this group sign in. May be repeated.
    #[arg(long, value_name = "GROUP", requires = "client_id")]
    allow_group: Vec<String>,
    /// How long a sign-in lasts, and so how long somebody keeps access who was removed at the provider.
    #[arg(long, value_name = "TIME", default_value = "8h", value_parser = crate::duration::parse)]
    session_lifetime: Duration,
    /// A PEM file of the authorities to trust, in place of those of the nodes' systems.
    #[arg(long, value_name = "FILE")]
    ca_bundle: Option<PathBuf>,
    /// Read its public keys here, and not where it says itself.
    #[arg(long, value_name = "URL")]
    jwks_url: Option<String>,
    /// A file with a bearer token for --jwks-url.
    #[arg(long, value_name = "FILE", requires = "jwks_url")]
    jwks_token_file: Option<PathBuf>,
    /// Replace all settings of the provider with this name. Its users and bindings stay.
    #[arg(long)]
    replace: bool,
}

fn role_of_group(text: &str) -> Result<(String, Role), &'static str> {
    let (group, role) = text.rsplit_once('=').ok_or("write GROUP=ROLE")?;
    let role = Role::named(role).filter(|role| *role != Role::Node);
    Ok((group.to_owned(), role.ok_or("the role is admin, operator, reader, client or member")?))
}

/// Runs the command.
pub async fn run(command: ProviderCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    match command {
        ProviderCommand::Create(arguments) => add(*arguments, client, format).await,
        ProviderCommand::List => list(client, format).await,
        ProviderCommand::Show { name } => show(client, &name, format).await,
        ProviderCommand::Remove { name } => {
            ensure!(client.remove_provider(&name).await?, unknown(&name));
            print_outcome(format, &json!({ "removed": name }), &format!("removed {name}"))
        }
        ProviderCommand::Bind { name, subject, user } => {
            let text = format!("{subject} of {name} acts as {user}");
            let binding = binding(name, subject, Some(user));
            client.bind_subject(&binding).await?;
            print_outcome(format, &binding, &text)
        }
        ProviderCommand::Unbind { name, subject } => {
            let text = format!("{subject} of {name} is no longer bound");
            let binding = binding(name, subject, None);
            client.bind_subject(&binding).await?;
            print_outcome(format, &binding, &text)
        }
    }
}

fn binding(provider: String, subject: String, user: Option<String>) -> SubjectBinding {
    let mut binding = SubjectBinding::default();
    binding.provider = provider;
    binding.subject = subject;
    binding.user = user;
    binding
}

async fn add(arguments: AddArgs, client: &Client, format: Format) -> anyhow::Result<()> {
    let mut provider = Provider::default();
    provider.name = arguments.name;
    provider.issuer = arguments.issuer;
    provider.client_id = arguments.client_id;
    provider.client_secret = read(arguments.client_secret_file.as_deref())?.map(Secret);
    provider.audiences = arguments.audience;
    provider.scopes = arguments.scope;
    provider.authorities = read(arguments.ca_bundle.as_deref())?;
    provider.jwks_url = arguments.jwks_url;
    provider.jwks_token = read(arguments.jwks_token_file.as_deref())?.map(Secret);
    provider.user_claim = arguments.user_claim;
    provider.groups_claim = arguments.groups_claim;
    provider.prefix = arguments.prefix.unwrap_or_default();
    provider.roles = arguments.role;
    provider.allowed_groups = arguments.allow_group;
    provider.session_seconds = arguments.session_lifetime.as_secs();
    client.add_provider(&provider, arguments.replace).await?;
    let name = &provider.name;
    print_outcome(format, &json!({ "added": name }), &format!("added {name}"))
}

fn read(path: Option<&Path>) -> anyhow::Result<Option<String>> {
    let Some(path) = path else { return Ok(None) };
    let text = text_file::read(path, FILE_BYTES_MAX);
    let text = text.with_context(|| format!("cannot read {}", path.display()))?;
    ensure!(!text.trim().is_empty(), "{} is empty", path.display());
    Ok(Some(text.trim().to_owned()))
}

async fn list(client: &Client, format: Format) -> anyhow::Result<()> {
    let all = client.providers().await?;
    print_rows(format, &HEAD, &all, row)?;
    let mut bindings = Vec::new();
    for info in &all {
        for (subject, user) in &info.bindings {
            bindings.push(vec![info.provider.name.clone(), subject.clone(), user.clone()]);
        }
    }
    if format == Format::Table && !bindings.is_empty() {
        println!();
        print_rows(format, &["provider", "subject", "acts as"], &bindings, Vec::clone)?;
    }
    Ok(())
}

async fn show(client: &Client, name: &str, format: Format) -> anyhow::Result<()> {
    let found = client.providers().await?.into_iter().find(|info| info.provider.name == name);
    let info = found.with_context(|| unknown(name))?;
    let provider = &info.provider;
    let mut fields = fields_of(&HEAD, row(&info));
    fields.extend([
        ("audiences", provider.audiences.join(" ")),
        ("scopes", provider.scopes.join(",")),
        ("jwks url", provider.jwks_url.clone().unwrap_or_default()),
        ("user claim", provider.user_claim.clone()),
        ("groups claim", provider.groups_claim.clone()),
        ("prefix", provider.prefix.clone()),
    ]);
    for group in &provider.allowed_groups {
        fields.push(("allowed group", group.clone()));
    }
    for (group, role) in &provider.roles {
        fields.push(("role", format!("{group}={}", role.name())));
    }
    for (subject, user) in &info.bindings {
        fields.push(("binding", format!("{subject} acts as {user}")));
    }
    print_fields(format, &info, &fields)
}

fn unknown(name: &str) -> String {
    format!("there is no provider {name:?}; `onefold provider list` shows them")
}

fn row(ProviderInfo { provider, users, signed_in, error, .. }: &ProviderInfo) -> Vec<String> {
    vec![
        provider.name.clone(),
        provider.issuer.clone(),
        provider.client_id.clone().unwrap_or_default(),
        duration(provider.session_seconds),
        users.to_string(),
        signed_in.to_string(),
        error.clone().unwrap_or_default(),
    ]
}
