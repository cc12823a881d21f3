//! Profiles in AWS's shared `config` and `credentials` files.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use crate::{Error, Variables};

/// Of a file of profiles or of authorities.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Settings by name. One that is nested under `s3 =` is named `s3.NAME`.
pub(crate) type Profile = BTreeMap<String, String>;

/// Reads UTF-8, or UTF-16 with its byte-order mark.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        return Err(ErrorKind::FileTooLarge.into());
    }
    Ok(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}

pub(crate) fn unreadable(path: &Path, error: &io::Error) -> Error {
    Error::Setup(format!("cannot read {}: {error}", path.display()))
}

/// A profile from both files, with the `services` section that it names.
pub(crate) fn load(named: Option<&str>, variable: Variables<'_>) -> Result<Profile, Error> {
    let mut text = String::new();
    for (moved, file) in
        [("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")]
    {
        let usual = || variable("HOME").map(|home| Path::new(&home).join(".aws").join(file));
        let Some(path) = variable(moved).map(PathBuf::from).or_else(usual) else { continue };
        match read(&path) {
            Ok(more) => text += &format!("{more}\n[]\n"),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(unreadable(&path, &error)),
        }
    }
    let name = named.unwrap_or("default");
    let mut profile = section(&text, "profile ", name);
    if named.is_some() && profile.is_empty() {
        return Err(Error::Setup(format!("~/.aws has no profile {name:?}")));
    }
    if let Some(services) = profile.get("services") {
        profile.extend(section(&text, "services ", services));
    }
    Ok(profile)
}

fn section(text: &str, kind: &str, name: &str) -> Profile {
    let (mut settings, mut is_meant) = (Profile::new(), false);
    // The last setting without a value, and its indentation.
    let mut parent: Option<(String, usize)> = None;
    for line in text.split(['\n', '\r']) {
        let (indent, line) = (line.len() - line.trim_start().len(), line.trim());
        if let Some((title, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            let title = title.strip_prefix(kind).or((kind == "profile ").then_some(title));
            (is_meant, parent) = (title.is_some_and(|title| title.trim() == name), None);
        } else if is_meant
            && !line.starts_with(['#', ';'])
            && let Some((key, value)) = line.split_once('=')
        {
            let (key, value) = (key.trim().to_lowercase(), value.trim().to_owned());
            parent.take_if(|(_, outer)| indent <= *outer);
            match &parent {
                None if value.is_empty() => parent = Some((key, indent)),
                None => settings.extend([(key, value)]),
                Some((parent, _)) => settings.extend([(format!("{parent}.{key}"), value)]),
            }
        }
    }
    settings
}
