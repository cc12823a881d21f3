//! The user's named contexts, in `~/.config/onefold/contexts.json`. Only the user can read it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};

use crate::near_name::suggestion;
use crate::security::login;

/// In place of a name: no context.
pub const NONE: &str = "none";

const NAME_CHARACTERS_MAX: usize = 64;

/// A larger file was not written by this program.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// How one cluster is reached.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Context {
    /// Peer addresses; without any, those in the login count.
    pub endpoint: Vec<String>,
    /// The client certificate, as an absolute path; none for a cluster without TLS.
    pub login: Option<PathBuf>,
}

/// All contexts.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Contexts {
    /// The one that commands use unless they are told otherwise.
    pub current: Option<String>,
    pub contexts: BTreeMap<String, Context>,
}

impl Contexts {
    /// What the file has; nothing if there is no file.
    pub fn read() -> anyhow::Result<Self> {
        let Some(path) = path().ok().filter(|path| path.exists()) else {
            return Ok(Self::default());
        };
        let text = crate::text_file::read(&path, FILE_BYTES_MAX);
        let contexts = text.and_then(|text| Ok(serde_json::from_str(&text)?));
        contexts.with_context(|| {
            format!("cannot read {} (correct or delete it, or give --context none)", path.display())
        })
    }

    /// Replaces the file in one step.
    pub fn write(&self) -> anyhow::Result<()> {
        let path = path()?;
        let write = || {
            std::fs::create_dir_all(folder()?)?;
            anyhow::Ok(onefold_tls::write_secret(&path, &serde_json::to_string_pretty(self)?)?)
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }

    /// The context of this name.
    pub fn get(&self, name: &str) -> anyhow::Result<&Context> {
        self.contexts.get(name).with_context(|| {
            let suggestion = suggestion(name, self.contexts.keys());
            format!("there is no context {name:?}; `onefold context list` shows them{suggestion}")
        })
    }
}

/// Where `onefold login --context NAME` keeps the login.
pub fn login_path(name: &str) -> anyhow::Result<PathBuf> {
    Ok(folder()?.join("contexts").join(name).join("login.pem"))
}

/// Reads a context's name, which is also that of a folder.
pub fn parse_name(text: &str) -> anyhow::Result<String> {
    let is_allowed = |sign: char| sign.is_ascii_alphanumeric() || "-_.".contains(sign);
    ensure!(
        text.starts_with(|first: char| first.is_ascii_alphanumeric())
            && text.chars().all(is_allowed)
            && text.len() <= NAME_CHARACTERS_MAX,
        "a context's name is a letter or digit, followed by letters, digits, -, _ or .; \
         {NAME_CHARACTERS_MAX} at most"
    );
    Ok(text.to_owned())
}

fn path() -> anyhow::Result<PathBuf> {
    Ok(folder()?.join("contexts.json"))
}

fn folder() -> anyhow::Result<PathBuf> {
    let usual = login::usual_path();
    let folder = usual.as_deref().and_then(Path::parent);
    Ok(folder.context("contexts have no place; set HOME or XDG_CONFIG_HOME")?.to_owned())
}
