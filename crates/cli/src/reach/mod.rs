//! Finding the cluster: where the user says, and if nobody answers there, where earlier commands found
//! the other nodes of the same cluster.

mod cache;
mod diagnosis;
mod lockout;
mod other_port;

use std::time::{Duration, Instant};

use anyhow::bail;
use onefold_client::{CallError, Client, ClientError, Login, Members, RemoteCode};
use onefold_transport::Refusal;

use crate::usage::WrongUsage;
use cache::AddressCache;
pub use diagnosis::explain;
pub use lockout::while_logged_in;
pub use other_port::refuse_other_port;

/// How long the nodes that the user named are asked alone.
const HEAD_START: Duration = Duration::from_secs(1);

/// How long nodes are given that are just being started, unless the command has a longer patience.
const TIMEOUT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(100);

/// Notes where the nodes of a cluster are, for commands to come.
pub async fn learn(client: &Client) {
    match client.members().await {
        Ok(members) => AddressCache::of_user().remember(client.addresses(), &members),
        Err(error) => tracing::debug!("commands have to find the nodes by themselves: {error}"),
    }
}

/// Notes the present nodes of a cluster that was reached before. A disk that hangs holds up no caller.
pub fn remember_soon(members: Members) {
    let remember = move || AddressCache::of_user().remember(&[], &members);
    onefold_worker::spawn(async move { onefold_worker::blocking(remember).await });
}

/// What was said about where the cluster is.
pub struct Endpoints<'a> {
    /// Addresses of nodes.
    pub addresses: &'a [String],
    /// Whether they were typed with this command: then no others are asked. What stands in the
    /// environment or a file was said once, and maybe long ago.
    pub is_typed: bool,
    /// For an encrypted cluster.
    pub login: Option<&'a Login>,
    /// How long the command waits for a cluster that does not answer.
    pub patience: Duration,
}

impl Endpoints<'_> {
    /// A client of the cluster.
    pub async fn client(&self) -> anyhow::Result<Client> {
        let client = Client::new(self.addresses.to_vec());
        let mut client = client.map_err(|error| WrongUsage(format!("--endpoint: {error}")))?;
        if let Some(login) = self.login {
            client = client.with_login(login)?;
        }
        let memory = AddressCache::of_user();
        // A command that waits for its cluster runs at boot, from a line that is just as old.
        let is_recent = self.is_typed && self.patience.is_zero();
        let known = if is_recent { None } else { memory.find(self.addresses) };
        let give_up = Instant::now() + self.patience.max(TIMEOUT);
        let (client, members) = loop {
            match first(&client, known.clone()).await {
                Ok(found) => break found,
                // A node of an older version, or one that belongs to no cluster yet: it says so itself.
                Err(ClientError::Call(CallError::Remote(error)))
                    if error.code == RemoteCode::Unsupported =>
                {
                    return Ok(client);
                }
                Err(ClientError::Call(error))
                    if error.remote_code() == Some(RemoteCode::Denied) =>
                {
                    return Err(error.into());
                }
                Err(ClientError::Call(
                    error @ CallError::Refused { reason: Refusal::Untrusted(_), .. },
                )) => {
                    self.refuse_other_port().await?;
                    if self.login.is_none() {
                        return Err(error.into());
                    }
                    bail!(
                        "{error} (if your login is of another cluster, name this one's with --login, such as \
                         tls/admin.pem in a node's data directory)"
                    );
                }
                Err(error) if Instant::now() > give_up => {
                    self.refuse_other_port().await?;
                    bail!("{}", self.explain(&error, &memory));
                }
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        };
        memory.remember(self.addresses, &members);
        Ok(if self.is_typed { client } else { client.among(&members)? })
    }

    async fn refuse_other_port(&self) -> anyhow::Result<()> {
        refuse_other_port(self.addresses, self.login.map(|login| &login.keys)).await
    }

    /// What to do when no node answers.
    fn explain(&self, error: &ClientError, memory: &AddressCache) -> String {
        let mut text = format!("no cluster answers: {error}");
        if self.login.is_some() {
            text.push_str("; for a cluster that is not encrypted, give --login none");
        } else if !self.is_typed {
            text.push_str(
                "; start one here with `onefold dev`, or name a node with --endpoint or \
                 ONEFOLD_ENDPOINT",
            );
            if let Some(last) = memory.last().filter(|last| *last != self.addresses) {
                text.push_str(&format!(" (the last one was at {})", last.join(",")));
            }
        }
        text
    }
}

/// Whoever answers first: the nodes that were named, or after a while those that are known.
async fn first(named: &Client, known: Option<Members>) -> Result<(Client, Members), ClientError> {
    let mut asking = std::pin::pin!(named.members());
    let Some(known) = known else { return Ok((named.clone(), asking.await?)) };
    // None but nodes of that cluster are let answer.
    let others = named.at(Some(known.cluster), known.addresses)?;
    match tokio::time::timeout(HEAD_START, &mut asking).await {
        Ok(Err(error)) if !matches!(error, ClientError::Call(CallError::Remote(_))) => {
            let members = others.members().await.map_err(|_| error)?;
            Ok((others, members))
        }
        Ok(answer) => Ok((named.clone(), answer?)),
        Err(_) => tokio::select! {
            Ok(members) = &mut asking => Ok((named.clone(), members)),
            Ok(members) = others.members() => Ok((others.clone(), members)),
            else => Err(ClientError::Call(CallError::Unreachable {
                address: named.addresses().join(", "),
                source: std::io::ErrorKind::TimedOut.into(),
            })),
        },
    }
}
