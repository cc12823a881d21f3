//! The ports at which this user runs nodes without TLS, so that a login from an earlier trial does not block them.
//!
//! A command must not drop its login because a port answers in plain text: any user of the machine could listen
//! there. So the node itself says so, with a lock beside the login that ends with its process.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

/// Says that this process serves a port without TLS, until the file is dropped. Without a login, nobody has to know.
pub fn claim(usual_login: &Path, port: u16) -> Option<File> {
    if !usual_login.exists() {
        return None;
    }
    let path = lock_path(usual_login, port);
    std::fs::create_dir_all(path.parent()?).ok()?;
    let file = File::create(path).ok()?;
    file.try_lock().ok()?;
    Some(file)
}

/// Whether a process that runs has claimed the port.
pub fn is_claimed(usual_login: &Path, port: u16) -> bool {
    let Ok(file) = File::open(lock_path(usual_login, port)) else { return false };
    matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock))
}

fn lock_path(usual_login: &Path, port: u16) -> PathBuf {
    usual_login.with_file_name("plaintext-ports").join(port.to_string())
}
