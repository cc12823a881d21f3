//! `onefold user` and `onefold group`: who there is, and what they may do.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use anyhow::{Context, ensure};
use clap::Subcommand;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use onefold_admin::{Explanation, Grant, Holder, NetworkGrant, RightsChange, User};
use onefold_authz::s3::Policy;
use onefold_client::{Client, ClientError};
use onefold_tls::Role;
use serde_json::json;

use super::TokenArgs;
use super::holders;
use super::import::{self, ImportArgs};
use super::revoke::{self, RevokeArgs};
use crate::output::{Format, print_outcome};

/// What can be done with users.
#[derive(Subcommand)]
pub enum UserCommand {
    /// Create a user, and print a token for `onefold login`. Run it again for each further login.
    Create {
        /// The name; at the etcd API it is that of etcd's user.
        name: String,
        /// An admin may do everything; an operator look after nodes; a reader read all; a client read and
        /// write all keyspaces; a member only what it is granted [default: the role that it has, or member].
        #[arg(long, value_parser = roles())]
        role: Option<Role>,
        #[command(flatten)]
        token: TokenArgs,
    },
    /// Bring the users, groups, access keys and policies of MinIO, with the meaning that they have there.
    Import(ImportArgs),
    /// Remove a user. Its logins, tokens, access keys and open connections stop working.
    Remove {
        /// The name.
        name: String,
    },
    /// Give a user another role. Its logins, access keys, grants and groups stay; its connections are closed.
    SetRole {
        /// The user.
        name: String,
        /// The new role.
        #[arg(value_parser = roles())]
        role: Role,
    },
    /// List the logins that were issued to a user.
    Logins {
        /// The user.
        name: String,
    },
    /// Revoke a login of a user, with its connections and console sessions. Access keys stay.
    RevokeLogin(RevokeArgs),
    /// Say whether a user may do something, and which rule decides it. Exits with 1 if not.
    Can {
        /// The user.
        name: String,
        /// read, write, delete, own, monitor, operate, administer, call, serve, or an action of S3 such as s3:PutBucketPolicy.
        action: String,
        /// cluster, keyspace/NAME, keyspace/NAME/KEY, bucket/NAME, bucket/NAME/KEY, service/NAME or job/ID. A key that
        /// ends in * is a prefix. For call a URL, and for serve a host name.
        resource: String,
    },
    #[command(flatten)]
    Rights(RightsCommand),
}

/// What can be done with groups.
#[derive(Subcommand)]
pub enum GroupCommand {
    /// Create a group.
    Create {
        /// The group.
        name: String,
        /// Who shall be in it.
        users: Vec<String>,
    },
    /// Put users into a group. It is created if it does not exist.
    Join {
        /// The group.
        name: String,
        /// Who shall be in it.
        #[arg(required = true)]
        users: Vec<String>,
    },
    /// Take users out of a group.
    Leave {
        /// The group.
        name: String,
        /// Who shall not be in it.
        #[arg(required = true)]
        users: Vec<String>,
    },
    /// Remove a group.
    Remove {
        /// The group.
        name: String,
    },
    #[command(flatten)]
    Rights(RightsCommand),
}

/// What can be done with both.
#[derive(Subcommand)]
pub enum RightsCommand {
    /// List them with their rights.
    List,
    /// Show one with its rights and its policy.
    Show {
        /// Its name.
        name: String,
    },
    /// Give rights, such as own:bucket/ann-*, write:keyspace/default or read:service/shop.
    Grant {
        /// To whom.
        name: String,
        /// Each is read, write or own on a keyspace, bucket or service, whose name may end in *. Or call:URL for
        /// hosts that services may call, or serve:HOST for their host names.
        #[arg(required = true)]
        grants: Vec<AnyGrant>,
    },
    /// Take rights back, as they were given.
    Revoke {
        /// From whom.
        name: String,
        /// As `list` shows them.
        #[arg(required = true)]
        grants: Vec<AnyGrant>,
    },
    /// Set a policy in IAM's language, for S3, `fs` and jobs alike.
    Policy {
        /// For whom.
        name: String,
        /// The policy.
        #[arg(required_unless_present = "none")]
        file: Option<PathBuf>,
        /// Remove the policy.
        #[arg(long, conflicts_with = "file")]
        none: bool,
    },
}

/// A grant of either sort.
#[derive(Clone)]
pub enum AnyGrant {
    /// On keyspaces, buckets or services.
    Data(Grant),
    /// On the network.
    Network(NetworkGrant),
}

impl FromStr for AnyGrant {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(("call" | "serve", _)) = text.split_once(':') {
            return text.parse().map(Self::Network).map_err(|error| error.to_string());
        }
        text.parse().map(Self::Data).map_err(|error| format!("{error}; or call:URL, or serve:HOST"))
    }
}

fn by_sort(grants: Vec<AnyGrant>) -> (Vec<Grant>, Vec<NetworkGrant>) {
    let mut on_data = Vec::new();
    let mut on_network = Vec::new();
    for grant in grants {
        match grant {
            AnyGrant::Data(grant) => on_data.push(grant),
            AnyGrant::Network(grant) => on_network.push(grant),
        }
    }
    (on_data, on_network)
}

fn roles() -> impl TypedValueParser<Value = Role> {
    PossibleValuesParser::new(
        [Role::Admin, Role::Operator, Role::Reader, Role::Client, Role::Member].map(Role::name),
    )
    .map(|name| Role::named(&name).expect("it is the name of one"))
}

/// Runs `onefold user`.
pub async fn run(command: UserCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    match command {
        UserCommand::Create { name, role, token } => {
            let role = match role {
                Some(role) => role,
                None => {
                    let known = client.users().await?.into_iter().find(|user| user.name == name);
                    known.map_or(Role::Member, |user| user.role)
                }
            };
            match client.add_user(User { name: name.clone(), role }, token.valid_for).await? {
                text if text.is_empty() => print_outcome(
                    format,
                    &json!({ "added": name }),
                    &format!("{name} is added; this cluster makes no logins"),
                ),
                text => token.print(format, &text, "onefold login"),
            }
        }
        UserCommand::Import(arguments) => import::run(arguments, client, format).await,
        UserCommand::Remove { name } => {
            // Asked first, since it may be the caller who is removed.
            let known_keys = revoke::keys_known_to(client, &name).await;
            let removed = client.remove_user(&name).await;
            if removed.as_ref().is_err_and(ClientError::is_unanswered) {
                eprintln!(
                    "warning: removing your own user ends your connection. {name} may be removed, and bucket \
                     policies may still name that user; have an administrator run the command again"
                );
            }
            let was_there = removed.map_err(|error| revoke::advise_at_standby(error, &name))?;
            print_removal(was_there, "user", &name, format)?;
            revoke::warn_of_keys(&name, &known_keys);
            revoke::warn_of_standbys(client, &name).await;
            Ok(())
        }
        UserCommand::SetRole { name, role } => {
            client.set_role(&name, role).await?;
            if role != Role::Admin {
                revoke::warn_of_standbys(client, &name).await;
            }
            let text = format!("{name} has the role {}", role.name());
            print_outcome(format, &json!({ "user": name, "role": role }), &text)
        }
        UserCommand::Logins { name } => revoke::list(client, &name, format).await,
        UserCommand::RevokeLogin(arguments) => revoke::run(arguments, client, format).await,
        UserCommand::Can { name, action, resource } => {
            can(client, &name, &action, &resource, format).await
        }
        UserCommand::Rights(command) => run_rights(command, Holder::User, client, format).await,
    }
}

async fn can(
    client: &Client,
    user: &str,
    action: &str,
    resource: &str,
    format: Format,
) -> anyhow::Result<()> {
    let explanation = client.can(user, action, resource).await.map_err(crate::usage::if_invalid)?;
    let Explanation { is_allowed, reason, notes, .. } = explanation;
    let mut text =
        if is_allowed { format!("allowed {reason}") } else { format!("denied: {reason}") };
    text.extend(notes.iter().map(|note| format!("\nnote: {note}")));
    let value = json!({
        "user": user, "action": action, "resource": resource, "allowed": is_allowed, "reason": reason, "notes": notes
    });
    print_outcome(format, &value, &text)?;
    ensure!(is_allowed, "{user} may not {action} {resource}");
    Ok(())
}

/// Warns if `what`, which goes on with the rights of this login's user, will lose them.
pub async fn warn_of_expiring_rights(client: &Client, what: &str) {
    let Some(subject) = client.keys().and_then(|keys| keys.subject()) else { return };
    // The command has succeeded, also if a node cannot answer this.
    let Ok(explanation) = client.can(&subject.name, "discover", "cluster").await else { return };
    for note in explanation.notes {
        eprintln!(
            "warning: {note}, and so does {what}; for lasting rights, its owner has to be a user from `onefold user create`"
        );
    }
}

/// Runs `onefold group`.
pub async fn run_group(
    command: GroupCommand,
    client: &Client,
    format: Format,
) -> anyhow::Result<()> {
    match command {
        GroupCommand::Create { name, users } | GroupCommand::Join { name, users } => {
            Ok(client.change_rights(Holder::Group(name), RightsChange::Join(users)).await?)
        }
        GroupCommand::Leave { name, users } => leave(client, name, users).await,
        GroupCommand::Remove { name } => {
            print_removal(client.remove_group(&name).await?, "group", &name, format)
        }
        GroupCommand::Rights(command) => run_rights(command, Holder::Group, client, format).await,
    }
}

async fn leave(client: &Client, name: String, users: Vec<String>) -> anyhow::Result<()> {
    let group = Holder::Group(name.clone());
    client.change_rights(group.clone(), RightsChange::Leave(users.clone())).await?;
    let after = client.rights().await?.into_iter().find(|info| info.holder == group);
    let members = after.map(|info| info.memberships).unwrap_or_default();
    for user in users.iter().filter(|user| members.contains(user)) {
        eprintln!("warning: {user:?} stays in {name:?} by an identity provider; change that there");
    }
    Ok(())
}

fn print_removal(was_there: bool, kind: &str, name: &str, format: Format) -> anyhow::Result<()> {
    ensure!(was_there, "there is no {kind} {name:?}; see `onefold {kind} list`");
    print_outcome(format, &json!({ "removed": name }), &format!("{name} is removed"))
}

async fn run_rights(
    command: RightsCommand,
    holder: fn(String) -> Holder,
    client: &Client,
    format: Format,
) -> anyhow::Result<()> {
    let (name, change) = match command {
        RightsCommand::List => {
            let of_users = matches!(holder(String::new()), Holder::User(_));
            return holders::list(client, of_users, format).await;
        }
        RightsCommand::Show { name } => return holders::show(client, holder(name), format).await,
        RightsCommand::Grant { name, grants } => {
            let (grants, on_network) = by_sort(grants);
            if !on_network.is_empty() {
                client.grant_network(holder(name.clone()), on_network).await?;
            }
            (name, RightsChange::Grant(grants))
        }
        RightsCommand::Policy { name, file, .. } => {
            (name, RightsChange::Policy(file.as_deref().map(read_policy).transpose()?))
        }
        RightsCommand::Revoke { name, grants } => {
            let (grants, on_network) = by_sort(grants);
            // Otherwise a typo would look like a right that is gone.
            let known =
                client.rights().await?.into_iter().find(|it| it.holder == holder(name.clone()));
            for grant in &grants {
                ensure!(
                    known.as_ref().is_none_or(|it| it.rights.grants.contains(grant)),
                    "{name} was not given {grant}; `list` shows what was"
                );
            }
            if !on_network.is_empty() {
                let held = client
                    .network_grants()
                    .await?
                    .remove(&holder(name.clone()))
                    .unwrap_or_default();
                for grant in &on_network {
                    ensure!(
                        held.contains(grant),
                        "{name} was not given {grant}; `list` shows what was"
                    );
                }
                client.revoke_network(holder(name.clone()), on_network).await?;
            }
            (name, RightsChange::Revoke(grants))
        }
    };
    Ok(client.change_rights(holder(name), change).await?)
}

/// A policy's text, whether it was saved as UTF-8 or UTF-16.
pub fn read_policy(file: &Path) -> anyhow::Result<String> {
    /// The cluster knows the exact bound.
    const FILE_BYTES_MAX: u64 = 1 << 20;
    let text = crate::text_file::read(file, FILE_BYTES_MAX)
        .with_context(|| format!("the policy {} cannot be read", file.display()))?;
    for action in Policy::of_key(&text).iter().flat_map(Policy::idle_actions) {
        eprintln!("warning: the policy allows {action:?}, which has no effect here");
    }
    Ok(text)
}
