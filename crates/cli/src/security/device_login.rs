//! `onefold login --provider`: a person signs in with a browser, on any machine, while the command waits.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use onefold_admin::DeviceLogin;
use onefold_client::{CallError, RemoteCode};
use onefold_tls::{Connector, KeyFiles, Keys, Login, Protocol};

use crate::output::plain;
use crate::reach::refuse_other_port;

/// RFC 8628, section 3.5.
const SLOW_DOWN: Duration = Duration::from_secs(5);
const OUTAGE_INTERVAL_MAX: Duration = Duration::from_secs(10);
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// How a cluster is found and recognised before there is a login.
pub(super) struct Cluster {
    pub(super) addresses: Vec<String>,
    keys: Keys,
}

impl Cluster {
    /// What the flags say; otherwise what the former login at `login` has left, also if it has expired.
    pub(super) fn find(
        login: &Path,
        endpoints: Option<&[String]>,
        ca_file: Option<&Path>,
    ) -> anyhow::Result<Self> {
        let addresses = endpoints.map_or_else(|| Login::addresses_in(login), <[String]>::to_vec);
        ensure_usage!(!addresses.is_empty(), "say with --endpoint where the cluster is");
        let former = Some(login.with_extension("ca.pem")).filter(|path| path.exists());
        let trusted = ca_file.map(Path::to_owned).or(former).context(
            "name the cluster's certificate authority with --ca-file; an administrator has it in tls/ca.pem",
        )?;
        let keys = KeyFiles { own: None, trusted: Some(trusted) }.read()?;
        Ok(Self { addresses, keys })
    }

    /// The certificates for a public key, once the person has signed in.
    pub(super) async fn sign_in(
        &self,
        provider: &str,
        public_key: &[u8],
    ) -> anyhow::Result<String> {
        let connector = Connector::new(Protocol::Peer, &self.keys)?;
        let nodes = DeviceLogin::new(connector, self.addresses.clone());
        let begun = nodes.begin(provider).await;
        if begun.is_err() {
            refuse_other_port(&self.addresses, Some(&self.keys)).await?;
        }
        let prompt = begun?.decode()?;
        let url = prompt.url.escape_debug();
        eprintln!("open {url} and confirm the code {}", prompt.user_code.escape_debug());
        let give_up = Instant::now() + Duration::from_secs(prompt.valid_seconds);
        let mut interval = Duration::from_secs(prompt.interval_seconds).max(INTERVAL_MIN);
        loop {
            tokio::time::sleep(interval).await;
            let progress = match nodes.poll(&prompt.ticket, public_key).await {
                // The code outlasts an outage of the provider or of a node.
                Err(error) if may_pass(&error) && Instant::now() < give_up => {
                    eprintln!("warning: {}; trying again", plain(error.to_string()));
                    interval = (interval * 2).min(OUTAGE_INTERVAL_MAX).max(interval);
                    continue;
                }
                progress => progress?.decode()?,
            };
            if let Some(certificates) = progress.certificates {
                return Ok(certificates);
            }
            ensure!(
                Instant::now() < give_up,
                "nobody has confirmed the code in time; run this again"
            );
            if progress.is_too_fast {
                interval += SLOW_DOWN;
            }
        }
    }
}

fn may_pass(error: &CallError) -> bool {
    error.remote_code().is_none_or(|code| code == RemoteCode::Unavailable)
}
