//! The addresses at which this user runs nodes without TLS, so that a login from an earlier trial does not block them.
//!
//! A command must not drop its login because a port answers in plain text: any user of the machine could listen
//! there. So the node itself says so, with a lock beside the login that ends with its process.

use std::fs::{File, TryLockError};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

/// The host of a node that listens on all addresses.
const ANY_HOST: &str = "0.0.0.0";

/// Says that this process serves an address without TLS, until the file is dropped. Without a login, nobody has to know.
pub fn claim(usual_login: &Path, host: &str, port: u16) -> Option<File> {
    if !usual_login.exists() {
        return None;
    }
    let path = lock_path(usual_login, host, port);
    std::fs::create_dir_all(path.parent()?).ok()?;
    let file = File::create(path).ok()?;
    file.try_lock().ok()?;
    Some(file)
}

/// Whether a process that runs has claimed this address on loopback.
pub fn is_claimed(usual_login: &Path, host: &str, port: u16) -> bool {
    [host, ANY_HOST].into_iter().any(|host| {
        let Ok(file) = File::open(lock_path(usual_login, host, port)) else { return false };
        matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock))
    })
}

fn lock_path(usual_login: &Path, host: &str, port: u16) -> PathBuf {
    let host = match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) if address.is_unspecified() => ANY_HOST.to_owned(),
        Ok(address) => address.to_string(),
        Err(_) if host == "localhost" => Ipv4Addr::LOCALHOST.to_string(),
        Err(_) => host.to_owned(),
    };
    usual_login.with_file_name("plaintext-nodes").join(format!("{host}:{port}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_holds_for_its_own_address_while_it_lives() {
        let folder = tempfile::tempdir().unwrap();
        let login = folder.path().join("login.pem");
        std::fs::write(&login, "").unwrap();
        let first = claim(&login, "127.0.0.1", 7000).unwrap();
        assert!(is_claimed(&login, "localhost", 7000));
        assert!(!is_claimed(&login, "127.0.0.2", 7000));
        drop(first);
        assert!(!is_claimed(&login, "127.0.0.1", 7000));
        let _everywhere = claim(&login, "[::]", 7000).unwrap();
        assert!(is_claimed(&login, "127.0.0.2", 7000));
    }
}
