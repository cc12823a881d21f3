//! What a typed target means. For S3 that is found as AWS's tools find it: in flags, then the
//! environment, then the profile. Nothing is asked of an instance's metadata service.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use onefold_admin::{BackupTarget, S3Target, Secret};

use crate::Error;

/// Of a file of profiles or of authorities.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// What was typed about S3.
#[derive(Clone, Debug, Default)]
pub struct S3Flags {
    /// The URL of the service.
    pub endpoint: Option<String>,
    /// The region.
    pub region: Option<String>,
    /// The profile in `~/.aws`.
    pub profile: Option<String>,
    /// A file of the authorities to trust.
    pub ca_bundle: Option<String>,
}

/// Reads a folder's path or `s3://BUCKET/PREFIX`; `variable` looks into the environment.
///
/// # Errors
/// When it is neither, or there is no access key for it.
pub fn parse_target(
    text: &str,
    flags: S3Flags,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<BackupTarget, Error> {
    let bad =
        || Error::Target(format!("{text:?} is no target; write a folder or s3://BUCKET/PREFIX"));
    let Some(place) = text.strip_prefix("s3://") else {
        let path = std::path::absolute(text).ok().filter(|_| !text.contains("://"));
        let path = path.and_then(|path| path.into_os_string().into_string().ok());
        return path.map(BackupTarget::Folder).ok_or_else(bad);
    };
    let mut names = place.split('/').filter(|name| !name.is_empty());
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    let bucket = names.next().filter(|name| name.chars().all(is_plain)).ok_or_else(bad)?;
    // URLs resolve these, and so would name another place.
    if place.split('/').any(|name| name == "." || name == "..") || place.contains(char::is_control)
    {
        return Err(bad());
    }
    let variable = |name: &str| variable(name).filter(|value| !value.is_empty());
    let is_profile_typed = flags.profile.is_some();
    let profile = profile(flags.profile.or_else(|| variable("AWS_PROFILE")), &variable)?;
    let setting = |typed: Option<String>, variables: &[&str], key: &str| {
        let given = typed.or_else(|| variables.iter().find_map(|name| variable(name)));
        given.or_else(|| profile.get(key).cloned())
    };
    // The three belong together, so all come from one place.
    let is_in_environment = !is_profile_typed && variable("AWS_ACCESS_KEY_ID").is_some();
    let credential = |key: &str| match is_in_environment {
        true => variable(&key.to_uppercase()),
        false => profile.get(key).cloned(),
    };
    let key = credential("aws_access_key_id").zip(credential("aws_secret_access_key"));
    let (access_key, secret_key) = key.ok_or_else(|| {
        Error::Target(format!(
            "there is no access key for {text}; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a --profile that has one"
        ))
    })?;
    let region = setting(flags.region, &["AWS_REGION", "AWS_DEFAULT_REGION"], "region");
    let region = region.unwrap_or_else(|| "us-east-1".into());
    if !region.chars().all(is_plain) {
        return Err(Error::Target(format!("{region:?} is no region")));
    }
    let authorities = setting(flags.ca_bundle, &["AWS_CA_BUNDLE"], "ca_bundle")
        .map(|path| read(path.as_ref()).map_err(|error| unreadable(path.as_ref(), &error)));
    let endpoints = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"];
    Ok(BackupTarget::S3(Box::new(S3Target {
        bucket: bucket.to_owned(),
        prefix: names.map(|name| format!("{name}/")).collect(),
        endpoint: setting(flags.endpoint, &endpoints, "endpoint_url"),
        region,
        access_key,
        secret_key: Secret(secret_key),
        session_token: credential("aws_session_token").map(Secret),
        authorities: authorities.transpose()?,
    })))
}

fn read(path: &Path) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        return Err(ErrorKind::FileTooLarge.into());
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn unreadable(path: &Path, error: &std::io::Error) -> Error {
    Error::Target(format!("cannot read {}: {error}", path.display()))
}

/// The settings of a profile, from both of AWS's files.
fn profile(
    named: Option<String>,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<BTreeMap<String, String>, Error> {
    let name = named.as_deref().unwrap_or("default");
    let mut settings = BTreeMap::new();
    for (moved, file) in
        [("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")]
    {
        let usual = || variable("HOME").map(|home| Path::new(&home).join(".aws").join(file));
        let Some(path) = variable(moved).map(PathBuf::from).or_else(usual) else { continue };
        match read(&path) {
            Ok(text) => read_profile(&text, name, &mut settings),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(unreadable(&path, &error)),
        }
    }
    if named.is_some() && settings.is_empty() {
        return Err(Error::Target(format!("~/.aws has no profile {name:?}")));
    }
    Ok(settings)
}

fn read_profile(text: &str, name: &str, settings: &mut BTreeMap<String, String>) {
    let mut is_meant = false;
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim) {
        if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_meant = section.strip_prefix("profile ").unwrap_or(section).trim() == name;
        } else if let Some((key, value)) = line.split_once('=').filter(|_| is_meant) {
            settings.insert(key.trim().to_lowercase(), value.trim().to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn s3(
        text: &str,
        profile: Option<&str>,
        variables: &[(&str, &str)],
    ) -> Result<S3Target, Error> {
        let flags = S3Flags { profile: profile.map(Into::into), ..S3Flags::default() };
        let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.into());
        match parse_target(text, flags, &variable)? {
            BackupTarget::S3(s3) => Ok(*s3),
            folder => panic!("{folder} is a folder"),
        }
    }

    #[test]
    fn a_typed_profile_wins_over_the_environment_and_that_over_the_default_one() {
        let home = tempfile::tempdir().expect("a folder");
        let aws = home.path().join(".aws");
        std::fs::create_dir(&aws).expect("it is writable");
        let config = "[default]\nregion=a\n[profile far]\r\nregion = b\r\n# region = c\r\n";
        let keys = "[default]\naws_access_key_id=d\naws_secret_access_key=e\naws_session_token=t\n\
                    [far]\naws_access_key_id=f\naws_secret_access_key=g=\n";
        std::fs::write(aws.join("config"), config).expect("it is writable");
        std::fs::write(aws.join("credentials"), keys).expect("it is writable");
        let home = ("HOME", home.path().to_str().expect("text"));
        let all = [home, ("AWS_ACCESS_KEY_ID", "x"), ("AWS_SECRET_ACCESS_KEY", "y")];
        let found = |profile, variables| {
            let s3 = s3("s3://b//p/q", profile, variables).expect("a target");
            assert_eq!((&*s3.bucket, &*s3.prefix), ("b", "p/q/"));
            let has_token = s3.session_token.is_some();
            format!("{} {} {} {has_token}", s3.region, s3.access_key, s3.secret_key.0)
        };
        assert_eq!(found(None, &all[..1]), "a d e true");
        assert_eq!(found(None, &all), "a x y false");
        assert_eq!(found(Some("far"), &all), "b f g= false");
        assert!(s3("s3://b", Some("near"), &all).is_err());
    }

    #[test]
    fn what_is_no_target_is_refused() {
        let key = [("AWS_ACCESS_KEY_ID", "x"), ("AWS_SECRET_ACCESS_KEY", "y")];
        for text in ["", "s3://", "gs://b", "s3://b/../c", "s3://a@b/c", "s3://b/\n"] {
            assert!(s3(text, None, &key).is_err(), "{text:?}");
        }
        assert!(s3("s3://b", None, &key[..1]).is_err());
    }
}
