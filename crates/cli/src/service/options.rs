//! The flags that give a service its options.
//!
//! Flags that may hold a secret by mistake are parsed here and not by clap, whose errors quote the value.

use std::collections::BTreeMap;
use std::env::VarError;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::{Args, ValueEnum};
use onefold_admin::{
    Destination, HostName, Mode, OptionChange, OriginHeader, SecretText, ServiceChange,
    TrustedProxy,
};
use onefold_client::Client;

use super::{env_file, files};
use crate::size;
use crate::text_file;

/// Largest file of variables or of a secret. The cluster knows the exact bound.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// What a service survives.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum ModeName {
    /// One machine.
    Pair,
    /// The loss of power everywhere.
    Durable,
}

impl From<ModeName> for Mode {
    fn from(name: ModeName) -> Self {
        match name {
            ModeName::Pair => Self::Pair,
            ModeName::Durable => Self::Durable,
        }
    }
}

/// What a WASI program is started with.
#[derive(Args)]
pub struct LaunchArgs {
    /// Set an environment variable. Without a value, it gets the one that it has here.
    #[arg(long, value_name = "NAME[=VALUE]", hide_env_values = true)]
    env: Vec<String>,
    /// Set the variables of a file with lines NAME=VALUE. --env wins over it.
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Set a variable whose value is never shown. It comes from FILE, else from an --env-file, else from the
    /// environment here.
    #[arg(long, value_name = "NAME[=@FILE]")]
    secret: Vec<String>,
    /// Begin each request of a wasi:http handler with its initial memory. Its scratch files stay.
    #[arg(long)]
    fresh: bool,
    /// Put the contents of this directory at / among a WASI program's scratch files, in the place of those that came so
    /// before. Files that the program has written stay.
    #[arg(long, value_name = "DIRECTORY")]
    files: Option<PathBuf>,
    /// The arguments of a WASI program.
    #[arg(last = true, value_name = "ARGUMENT")]
    arguments: Vec<String>,
}

/// Whom a service may call, how it is reached, and how long it may compute.
#[derive(Args)]
pub struct SettingArgs {
    /// Let a WASI program call this host, such as https://api.example.com or https://*.example.com. A private
    /// address has to be allowed too, as in http://10.0.0.0/8:8080.
    #[arg(long, value_name = "URL")]
    allow: Vec<Destination>,
    /// Add a header that the program never sees to its calls to one host. The value comes from a variable here, or
    /// from @FILE: 'https://api.example.com Authorization=API_TOKEN'.
    #[arg(long, value_name = "URL HEADER=SOURCE")]
    secret_header: Vec<String>,
    /// Serve only requests for this host name. Services with host names can share a port.
    #[arg(long, value_name = "NAME")]
    host: Vec<HostName>,
    /// Tell a handler the client and the scheme that a proxy at this address, or in this network, names in
    /// X-Forwarded-For and X-Forwarded-Proto.
    #[arg(long, value_name = "ADDRESS")]
    trust_proxy: Vec<TrustedProxy>,
    /// For how long the program may compute without waiting for anything, from 1 to 240. A new service has 30.
    #[arg(long, value_name = "SECONDS", value_parser = crate::duration::seconds::<u32>)]
    compute_seconds: Option<u32>,
}

/// What can change while a service runs.
#[derive(Args)]
pub struct ChangeArgs {
    #[command(flatten)]
    added: SettingArgs,
    /// Take an entry off the allow-list.
    #[arg(long, value_name = "URL")]
    disallow: Vec<Destination>,
    /// Remove a secret header.
    #[arg(long, value_name = "URL HEADER")]
    remove_secret_header: Vec<OriginHeader>,
    /// Remove a host name.
    #[arg(long, value_name = "NAME")]
    remove_host: Vec<HostName>,
    /// No longer trust a proxy.
    #[arg(long, value_name = "ADDRESS")]
    distrust_proxy: Vec<TrustedProxy>,
    /// Change what it survives: the loss of one machine, or of power everywhere.
    #[arg(long, value_enum)]
    mode: Option<ModeName>,
    /// Change the most bytes of its memory, such as to 2G.
    #[arg(long, value_name = "BYTES", value_parser = size::parse)]
    memory: Option<u64>,
}

/// What can change at an upgrade or a restart. Options that are not named stay.
#[derive(Args)]
pub struct RelaunchArgs {
    /// Go ahead although a WASI program loses its memory and its connections. Its scratch files stay.
    #[arg(long)]
    pub lose_memory: bool,
    #[command(flatten)]
    launch: LaunchArgs,
    /// Remove a variable or a secret.
    #[arg(long, value_name = "NAME")]
    unset: Vec<String>,
    /// Remove the program's arguments.
    #[arg(long, conflicts_with = "arguments")]
    no_arguments: bool,
    /// Keep the memory between requests again.
    #[arg(long, conflicts_with = "fresh")]
    no_fresh: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

impl LaunchArgs {
    /// Uploads the files, once all else has been found right.
    pub(super) async fn changes(
        self,
        client: &Client,
        service: &str,
    ) -> anyhow::Result<Vec<OptionChange>> {
        let mut variables = self.variables()?;
        let mut changes = Vec::new();
        for secret in &self.secret {
            let (name, source) = secret.split_once('=').unwrap_or((secret, ""));
            let listed = variables.remove(name);
            let value = match source.strip_prefix('@') {
                Some(file) => secret_file(file),
                None if secret.contains('=') => bail!(
                    "--secret takes no value, which other users of this machine could see; export {name} and \
                     give only its name, or write {name}=@FILE"
                ),
                None => listed.map_or_else(|| variable(name), Ok),
            };
            let value = value.and_then(not_empty).with_context(|| format!("--secret {name}"))?;
            changes.push(OptionChange::Secret(name.to_owned(), value));
        }
        changes
            .extend(variables.into_iter().map(|(name, value)| OptionChange::Variable(name, value)));
        if self.fresh {
            changes.push(OptionChange::Fresh(true));
        }
        if !self.arguments.is_empty() {
            changes.push(OptionChange::Arguments(self.arguments));
        }
        if let Some(directory) = &self.files {
            changes.push(client.upload_service_files(service, &files::read(directory)?).await?);
        }
        Ok(changes)
    }

    fn variables(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let mut variables = BTreeMap::new();
        for file in &self.env_file {
            let listed =
                text_file::read(file, FILE_BYTES_MAX).and_then(|text| env_file::parse(&text));
            variables.extend(listed.with_context(|| format!("cannot read {}", file.display()))?);
        }
        for setting in &self.env {
            if let Some((name, value)) = setting.split_once('=') {
                variables.insert(name.to_owned(), value.to_owned());
            } else {
                let value = variable(setting).with_context(|| format!("--env {setting}"))?;
                variables.insert(setting.clone(), value);
            }
        }
        Ok(variables)
    }
}

impl SettingArgs {
    pub(super) fn changes(self) -> anyhow::Result<Vec<OptionChange>> {
        let mut changes: Vec<_> = self.allow.into_iter().map(OptionChange::Allow).collect();
        changes.extend(self.host.into_iter().map(OptionChange::Host));
        changes.extend(self.trust_proxy.into_iter().map(OptionChange::TrustProxy));
        changes.extend(self.compute_seconds.map(OptionChange::ComputeSeconds));
        for text in &self.secret_header {
            const USAGE: &str = "write --secret-header 'URL HEADER=VARIABLE' or 'URL HEADER=@FILE'";
            let (header, source) = text.split_once('=').context(USAGE)?;
            let header: OriginHeader = header.parse().context(USAGE)?;
            let value = source.strip_prefix('@').map_or_else(|| variable(source), secret_file);
            let value =
                value.and_then(not_empty).with_context(|| format!("--secret-header '{header}'"))?;
            changes.push(OptionChange::SecretHeader(header, value));
        }
        Ok(changes)
    }
}

impl ChangeArgs {
    pub(super) fn changes(self) -> anyhow::Result<Vec<OptionChange>> {
        let mut changes = self.added.changes()?;
        changes.extend(self.disallow.into_iter().map(OptionChange::Disallow));
        changes.extend(self.remove_secret_header.into_iter().map(OptionChange::RemoveSecretHeader));
        changes.extend(self.remove_host.into_iter().map(OptionChange::RemoveHost));
        changes.extend(self.distrust_proxy.into_iter().map(OptionChange::DistrustProxy));
        changes.extend(self.mode.map(|mode| OptionChange::Mode(mode.into())));
        changes.extend(self.memory.map(OptionChange::MemoryBytes));
        Ok(changes)
    }
}

impl RelaunchArgs {
    pub(super) async fn change(
        self,
        client: &Client,
        service: &str,
    ) -> anyhow::Result<ServiceChange> {
        let mut change = ServiceChange::new(service);
        change.may_lose_memory = self.lose_memory;
        change.options = self.change.changes()?;
        change.options.extend(self.launch.changes(client, service).await?);
        change.options.extend(self.unset.into_iter().map(OptionChange::Unset));
        if self.no_arguments {
            change.options.push(OptionChange::Arguments(Vec::new()));
        }
        if self.no_fresh {
            change.options.push(OptionChange::Fresh(false));
        }
        Ok(change)
    }
}

fn variable(name: &str) -> anyhow::Result<String> {
    match std::env::var(name) {
        Ok(value) => Ok(value),
        Err(VarError::NotPresent) => bail!("there is no such variable here; export it"),
        Err(VarError::NotUnicode(_)) => {
            bail!("the variable's value is not UTF-8; encode it, as in Base64")
        }
    }
}

/// The text of a file without the line breaks at its end, as with `$(cat FILE)`.
fn secret_file(file: &str) -> anyhow::Result<String> {
    let text = text_file::read(Path::new(file), FILE_BYTES_MAX);
    let text = text.with_context(|| format!("cannot read {file}"))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// Pipelines hand out an empty value for a secret that they lack.
fn not_empty(secret: String) -> anyhow::Result<SecretText> {
    ensure!(!secret.is_empty(), "its value is empty");
    Ok(SecretText::new(secret))
}
