//! What can be chosen about a node's encryption. Where etcd has a flag for it, it is that flag.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use onefold_node::{Encryption, SecurityConfig, VaultClient};
use onefold_tls::KeyFiles;

use super::jobs::SandboxArgs;
use super::keys::AtRestArgs;
use super::vault::VaultArgs;
use crate::duration;

/// A third of it must be more than the second in which a node looks at its certificate.
const CERTIFICATE_LIFETIME_MIN: Duration = Duration::from_secs(10);

/// The flags.
#[derive(Args)]
#[command(next_help_heading = "Encryption")]
pub struct SecurityArgs {
    /// What `onefold node invite` printed: lets this node into that cluster. Other users of this machine
    /// see a command line; prefer the variable.
    #[arg(long, env = "ONEFOLD_TOKEN", hide_env_values = true, conflicts_with = "peer_cert_file")]
    token: Option<String>,

    /// Derive the cluster's certificate authority from this RSA key, as `openssl genrsa` writes one. Nodes that have
    /// the same key need no tokens: they form a cluster and join it by --join.
    #[arg(long, env = "ONEFOLD_AUTHORITY_KEY_FILE", value_name = "FILE", conflicts_with_all = ["token", "peer_cert_file"])]
    authority_key_file: Option<PathBuf>,

    /// Listen beyond loopback although nothing is encrypted or authenticated between nodes. A node that
    /// is encrypted stays so.
    #[arg(long, env = "ONEFOLD_ALLOW_PLAINTEXT")]
    allow_plaintext: bool,

    /// Use TLS even on loopback, or turn it on in a plaintext cluster.
    #[arg(long, env = "ONEFOLD_TLS")]
    tls: bool,

    /// Further names and addresses by which clients know this node, for its certificate.
    #[arg(long, env = "ONEFOLD_TLS_NAME", value_name = "HOST,…", value_delimiter = ',', value_parser = host)]
    tls_name: Vec<String>,

    /// How long the node's own certificate is valid; it is renewed after a third of that.
    #[arg(long, env = "ONEFOLD_CERTIFICATE_LIFETIME", default_value = "720h", value_name = "TIME", value_parser = lifetime)]
    certificate_lifetime: Duration,

    /// The node's certificate from your own CA, with O=onefold:node.
    #[arg(long, env = "ONEFOLD_PEER_CERT_FILE", value_name = "FILE", requires_all = ["peer_key_file", "peer_trusted_ca_file"])]
    peer_cert_file: Option<PathBuf>,

    /// Its key.
    #[arg(long, env = "ONEFOLD_PEER_KEY_FILE", value_name = "FILE", requires = "peer_cert_file")]
    peer_key_file: Option<PathBuf>,

    /// The CA certificates that other nodes and logins are verified against.
    #[arg(
        long,
        env = "ONEFOLD_PEER_TRUSTED_CA_FILE",
        value_name = "FILE",
        requires = "peer_cert_file"
    )]
    peer_trusted_ca_file: Option<PathBuf>,

    /// The certificate that etcd clients are shown [default: the node's].
    #[arg(long, env = "ONEFOLD_CERT_FILE", value_name = "FILE", requires = "key_file")]
    cert_file: Option<PathBuf>,

    /// Its key.
    #[arg(long, env = "ONEFOLD_KEY_FILE", value_name = "FILE", requires = "cert_file")]
    key_file: Option<PathBuf>,

    /// Require etcd clients to show a certificate from one of these CAs.
    #[arg(long, env = "ONEFOLD_TRUSTED_CA_FILE", value_name = "FILE", requires = "cert_file")]
    trusted_ca_file: Option<PathBuf>,

    /// The common name in such a certificate is the etcd user of calls without a token.
    #[arg(long, env = "ONEFOLD_CLIENT_CERT_AUTH", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL", value_parser = clap::builder::BoolishValueParser::new())]
    client_cert_auth: Option<bool>,

    /// Encrypt the etcd API with a certificate that the node makes, and ask its clients for none.
    #[arg(long, env = "ONEFOLD_AUTO_TLS", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL", value_parser = clap::builder::BoolishValueParser::new())]
    auto_tls: Option<bool>,

    /// The certificate that clients of S3, of health and metrics, and of services are shown [default:
    /// the node's].
    #[arg(long, env = "ONEFOLD_HTTPS_CERT_FILE", value_name = "FILE", requires = "https_key_file")]
    https_cert_file: Option<PathBuf>,

    /// Its key.
    #[arg(long, env = "ONEFOLD_HTTPS_KEY_FILE", value_name = "FILE", requires = "https_cert_file")]
    https_key_file: Option<PathBuf>,
    #[command(flatten)]
    at_rest: AtRestArgs,
    #[command(flatten)]
    vault: VaultArgs,
    #[command(flatten)]
    sandbox: SandboxArgs,
}

impl SecurityArgs {
    /// The client of Vault, if the node is to have one.
    pub fn vault(&self) -> anyhow::Result<Option<VaultClient>> {
        self.vault.client(self.allow_plaintext)
    }

    /// What a node is told; `is_exposed` if other machines can reach one of its ports.
    pub fn config(
        &self,
        is_exposed: bool,
        data_dir: &Path,
        settings: &Option<PathBuf>,
    ) -> anyhow::Result<SecurityConfig> {
        ensure_usage!(
            self.client_cert_auth != Some(true) || self.trusted_ca_file.is_some(),
            "--client-cert-auth needs --trusted-ca-file, with the authorities of the clients"
        );
        let files =
            |certificate: &Option<PathBuf>, key: &Option<PathBuf>, trusted: &Option<PathBuf>| {
                Some(KeyFiles {
                    own: Some((certificate.clone()?, key.clone()?)),
                    trusted: trusted.clone(),
                })
            };
        let brought = files(&self.peer_cert_file, &self.peer_key_file, &self.peer_trusted_ca_file);
        let encryption = match (brought, &self.token) {
            (Some(files), _) => Encryption::Brought(files),
            (None, Some(token)) => Encryption::Invited(token.parse()?),
            _ if let Some(key) = &self.authority_key_file => Encryption::Keyed(key.clone()),
            _ if self.tls => Encryption::Asked,
            _ if is_exposed && !self.allow_plaintext => Encryption::Needed,
            _ => Encryption::Off,
        };
        let secrets = [settings, &self.peer_key_file, &self.key_file, &self.https_key_file];
        let secrets =
            secrets.into_iter().chain([&self.authority_key_file, &self.vault.vault_token_file]);
        let secrets = secrets.chain(self.at_rest.files()).flatten().cloned().collect();
        Ok(SecurityConfig {
            at_rest: self.at_rest.keys()?,
            jobs: Some(self.sandbox.config(data_dir, secrets)),
            encryption,
            names: self.tls_name.clone(),
            certificate_lifetime: self.certificate_lifetime,
            etcd: files(&self.cert_file, &self.key_file, &self.trusted_ca_file),
            etcd_auto_tls: self.auto_tls.unwrap_or_default(),
            https: files(&self.https_cert_file, &self.https_key_file, &None),
        })
    }

    /// Whether clients' certificates name etcd users: the cluster's own do, unless that is turned off.
    pub fn certificates_name_users(&self) -> bool {
        self.client_cert_auth.unwrap_or(self.cert_file.is_none())
    }
}

fn lifetime(text: &str) -> anyhow::Result<Duration> {
    let lifetime = duration::parse(text)?;
    ensure!(lifetime >= CERTIFICATE_LIFETIME_MIN, "give at least {CERTIFICATE_LIFETIME_MIN:?}");
    Ok(lifetime)
}

fn host(text: &str) -> anyhow::Result<String> {
    let is_name =
        !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.*".contains(c));
    ensure!(
        is_name || text.parse::<std::net::IpAddr>().is_ok(),
        "give a host's name or address, without a port"
    );
    Ok(text.to_owned())
}
