//! How a node reaches the Vault that protects named keys.

use std::path::PathBuf;

use clap::Args;
use onefold_node::{VaultClient, VaultConfig};

/// The flags.
#[derive(Args)]
#[command(next_help_heading = "Vault")]
pub struct VaultArgs {
    /// The Vault whose transit engine protects named keys, such as https://vault.example.com:8200. The node starts
    /// without it, too.
    #[arg(long, env = "ONEFOLD_VAULT_ADDRESS", value_name = "URL", requires = "vault_token_file")]
    vault_address: Option<String>,

    /// A file with the node's token. It is read for each call, and the node renews the token.
    #[arg(long, env = "ONEFOLD_VAULT_TOKEN_FILE", value_name = "FILE", requires = "vault_address")]
    pub(super) vault_token_file: Option<PathBuf>,

    /// A PEM file of the authorities to trust for Vault, in place of those of the system.
    #[arg(long, env = "ONEFOLD_VAULT_CA_BUNDLE", value_name = "FILE", requires = "vault_address")]
    vault_ca_bundle: Option<PathBuf>,

    /// The namespace of the transit engine and the token, in a Vault that has several.
    #[arg(long, env = "ONEFOLD_VAULT_NAMESPACE", value_name = "PATH", requires = "vault_address")]
    vault_namespace: Option<String>,

    /// Where the transit engine is mounted [default: transit].
    #[arg(
        long,
        env = "ONEFOLD_VAULT_TRANSIT_MOUNT",
        value_name = "PATH",
        requires = "vault_address"
    )]
    vault_transit_mount: Option<String>,
}

impl VaultArgs {
    /// The client, if the flags ask for one.
    pub(super) fn client(&self, allows_plaintext: bool) -> anyhow::Result<Option<VaultClient>> {
        let given = self.vault_address.as_ref().zip(self.vault_token_file.as_ref());
        let Some((address, token_file)) = given else {
            let is_partial = self.vault_address.is_some() || self.vault_token_file.is_some();
            ensure_usage!(!is_partial, "give both --vault-address and --vault-token-file");
            return Ok(None);
        };
        let config = VaultConfig {
            address: address.clone(),
            token_file: token_file.clone(),
            ca_bundle: self.vault_ca_bundle.clone(),
            namespace: self.vault_namespace.clone(),
            mount: self.vault_transit_mount.clone().unwrap_or_else(|| "transit".to_owned()),
            allows_plaintext,
        };
        VaultClient::new(config).map(Some).map_err(anyhow::Error::msg)
    }
}
