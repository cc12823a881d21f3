//! Wrong usage that clap cannot see, such as two flags that contradict each other. It ends in exit code 2, too.

use std::fmt;
use std::path::Path;

use onefold_client::ClientError;
use onefold_files::FilesError;
use onefold_kv::KvError;
use onefold_transport::RemoteCode;

/// The exit code of wrong usage.
pub const EXIT_CODE: u8 = 2;

/// Like `ensure!`, for what is wrong with the command line whatever the state of the cluster or this machine.
macro_rules! ensure_usage {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::usage::WrongUsage(format!($($message)+)).into());
        }
    };
}

/// What is wrong with the command line, and how to write it.
#[derive(Debug)]
pub struct WrongUsage(pub String);

impl WrongUsage {
    pub fn new(message: &str) -> Self {
        Self(message.to_owned())
    }
}

impl fmt::Display for WrongUsage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for WrongUsage {}

/// The exit code of a command that ends with this error.
pub fn exit_code(error: &anyhow::Error) -> u8 {
    let of_files = match error.downcast_ref() {
        Some(onefold_transfer::Error::Cluster(error)) => Some(error),
        _ => error.downcast_ref(),
    };
    let is_bad_path = matches!(
        of_files,
        Some(FilesError::InvalidKey { .. } | FilesError::InvalidBucketName { .. })
    );
    let is_empty_key = matches!(error.downcast_ref(), Some(KvError::EmptyKey));
    let is_bad_address = matches!(error.downcast_ref(), Some(ClientError::BadAddress(_)));
    if error.is::<WrongUsage>() || is_bad_path || is_empty_key || is_bad_address {
        EXIT_CODE
    } else {
        1
    }
}

/// The error of a call whose arguments only a node can check. It is wrong usage if the node finds them invalid.
pub fn if_invalid(error: ClientError) -> anyhow::Error {
    match error {
        ClientError::Call(error) if error.remote_code() == Some(RemoteCode::Invalid) => {
            WrongUsage(error.to_string()).into()
        }
        error => error.into(),
    }
}

/// Splits `HOST:PORT`.
pub fn split_address(address: &str) -> Result<(&str, u16), WrongUsage> {
    let is_host = |host: &str| {
        !host.contains('/')
            && host != "[]"
            && host.starts_with('[') == host.ends_with(']')
            && (host.starts_with('[') || !host.contains(':'))
    };
    onefold_types::address::split(address)
        .filter(|(host, _)| is_host(host))
        .ok_or_else(|| WrongUsage(format!("{address:?} is not an address; write it as HOST:PORT")))
}

/// Parses an argument that is a node's address.
pub fn address(text: &str) -> Result<String, WrongUsage> {
    split_address(text).map(|_| text.to_owned())
}

/// Parses an argument that is a bucket or a folder in another S3 store.
pub fn s3_location(text: &str) -> Result<String, WrongUsage> {
    let place = text.strip_prefix("s3://").unwrap_or_default();
    if place.trim_matches('/').is_empty() {
        return Err(WrongUsage(format!(
            "{text:?} is not an S3 location; write s3://BUCKET/PREFIX"
        )));
    }
    Ok(text.to_owned())
}

/// Parses an argument that is a URL.
pub fn url(text: &str) -> Result<String, WrongUsage> {
    if !text.contains("://") {
        return Err(WrongUsage(format!("{text:?} is no URL; write https://HOST/PATH")));
    }
    Ok(text.to_owned())
}

/// Parses an argument that is a path on another machine.
pub fn absolute_path(text: &str) -> Result<String, WrongUsage> {
    if !Path::new(text).is_absolute() {
        return Err(WrongUsage::new(
            "it is not an absolute path; give the whole path on the node's machine",
        ));
    }
    Ok(text.to_owned())
}

/// Parses an argument that is a node's number.
pub fn node_number(text: &str) -> Result<u64, WrongUsage> {
    text.parse().map_err(|_| {
        WrongUsage::new("a node is named by its number, which `onefold node list` shows")
    })
}
