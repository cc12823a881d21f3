//! Keys for data at rest: from a file, or from a command that asks a key service.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use clap::Args;
use onefold_cipher::Key;
use onefold_node::MasterKeys;

const OUTPUT_BYTES_MAX: u64 = 4096;

/// Where a key comes from.
#[derive(Args)]
pub struct KeyArgs {
    /// The file with the key that the data is encrypted with, as `openssl rand -hex 32` makes one.
    #[arg(long, env = "ONEFOLD_ENCRYPTION_KEY_FILE", value_name = "FILE")]
    encryption_key_file: Option<PathBuf>,
    /// The same with the key that this shell command prints.
    #[arg(
        long,
        env = "ONEFOLD_ENCRYPTION_KEY_COMMAND",
        hide_env_values = true,
        value_name = "COMMAND",
        conflicts_with = "encryption_key_file"
    )]
    encryption_key_command: Option<String>,
}

impl KeyArgs {
    /// The key, if one is named.
    pub fn key(&self) -> anyhow::Result<Option<Key>> {
        fetch(self.encryption_key_file.as_deref(), self.encryption_key_command.as_deref())
    }
}

/// The keys of a node's data.
#[derive(Args)]
#[command(next_help_heading = "Encryption at rest")]
pub struct AtRestArgs {
    #[command(flatten)]
    current: KeyArgs,
    /// To change the key: the former one. It is not needed after this start.
    #[arg(long, env = "ONEFOLD_OLD_ENCRYPTION_KEY_FILE", value_name = "FILE")]
    old_encryption_key_file: Option<PathBuf>,
    /// The same from a command.
    #[arg(
        long,
        env = "ONEFOLD_OLD_ENCRYPTION_KEY_COMMAND",
        hide_env_values = true,
        value_name = "COMMAND",
        conflicts_with = "old_encryption_key_file"
    )]
    old_encryption_key_command: Option<String>,
}

impl AtRestArgs {
    /// The keys, if any are named.
    pub fn keys(&self) -> anyhow::Result<Option<MasterKeys>> {
        let old = fetch(
            self.old_encryption_key_file.as_deref(),
            self.old_encryption_key_command.as_deref(),
        )?;
        let current = self.current.key()?;
        ensure_usage!(
            current.is_some() || old.is_none(),
            "an old key needs a new one; give --encryption-key-file"
        );
        Ok(current.map(|current| MasterKeys { current, old }))
    }

    /// The files that hold them.
    pub fn files(&self) -> [&Option<PathBuf>; 2] {
        [&self.current.encryption_key_file, &self.old_encryption_key_file]
    }
}

/// The key in a file, or that which a command prints.
pub fn fetch(file: Option<&Path>, command: Option<&str>) -> anyhow::Result<Option<Key>> {
    let (content, origin) = match (file, command) {
        (Some(file), _) => (onefold_tls::read_secret(file)?, file.display().to_string()),
        (_, Some(command)) => (output_of(command)?, "the output of the key's command".to_owned()),
        _ => return Ok(None),
    };
    Key::parse(&content).map(Some).with_context(|| {
        format!("{origin} is not a key: that is 32 bytes, raw, in hexadecimal or in base 64; `openssl rand -hex 32` makes one")
    })
}

/// The keys in these files, and those that these commands print.
pub fn fetch_all(files: &[PathBuf], commands: &[String]) -> anyhow::Result<Vec<Key>> {
    let mut keys = Vec::new();
    for file in files {
        keys.extend(fetch(Some(file), None)?);
    }
    for command in commands {
        keys.extend(fetch(None, Some(command))?);
    }
    Ok(keys)
}

/// The command is not quoted in errors: it may hold a password.
fn output_of(command: &str) -> anyhow::Result<Vec<u8>> {
    tracing::info!("waiting for the command that prints the key");
    let mut child = Command::new("/bin/sh")
        .args(["-c", command])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut output = Vec::new();
    child
        .stdout
        .take()
        .expect("it was asked for")
        .take(OUTPUT_BYTES_MAX)
        .read_to_end(&mut output)?;
    let status = child.wait()?;
    ensure!(
        status.success(),
        "the command that prints the key failed ({status}); try it in a shell"
    );
    Ok(output)
}
