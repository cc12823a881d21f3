//! The one file that a client needs. It is PEM, so that other programs take it as certificate and as
//! key; they pass over its first line.

use std::path::Path;

use crate::keys::Origin;
use crate::{Keys, TlsError, file};

const ENDPOINT: &str = "endpoint:";

fn addresses(text: &str) -> Vec<String> {
    let named = text.lines().filter_map(|line| line.strip_prefix(ENDPOINT));
    named.flat_map(|list| list.split(',')).map(|address| address.trim().to_owned()).collect()
}

/// Where a cluster is, and the keys to it.
#[derive(Clone)]
pub struct Login {
    /// Peer addresses of some nodes; none if the file does not say.
    pub addresses: Vec<String>,
    /// The user's certificate and the cluster's authority.
    pub keys: Keys,
}

impl Login {
    /// Reads what `onefold login` or a node wrote.
    ///
    /// # Errors
    /// When the file is no whole login, is open to others, or has expired.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, TlsError> {
        file::read(path.as_ref(), |text| {
            let mut keys = Keys::from_pem(text)?;
            keys.origin = Some(Origin::Login(std::path::absolute(&path)?));
            Ok(Self { addresses: addresses(text), keys })
        })
    }

    /// The addresses in a login that may have expired; none if there is no such file.
    #[doc(hidden)]
    pub fn addresses_in(path: &Path) -> Vec<String> {
        file::read(path, |text| Ok(addresses(text))).unwrap_or_default()
    }

    /// Writes one; `keys` are as [`Keys::from_pem`] reads them.
    ///
    /// # Errors
    /// When it cannot be written.
    #[cfg(feature = "node")]
    pub fn write(path: &Path, addresses: &[String], keys: &str) -> Result<(), TlsError> {
        crate::write_secret(path, &Self::text(addresses, keys))
    }

    /// Gives a login other certificates for the key that it has.
    ///
    /// # Errors
    /// When they are not for that key, the file is another user's, or it cannot be replaced.
    #[cfg(feature = "node")]
    #[doc(hidden)]
    pub fn replace_certificates(path: &Path, certificates: &str) -> Result<(), TlsError> {
        let path = file::own_file(path).map_err(|error| TlsError::from(error).at(path))?;
        let renewed = file::read(&path, |text| {
            let key = crate::keys::private_key(text)?;
            let keys = certificates.to_owned() + &crate::keys::pem("PRIVATE KEY", key.secret_der());
            Keys::from_pem(&keys).map(|_| Self::text(&addresses(text), &keys))
        })?;
        crate::write_secret(&path, &renewed)
    }

    /// The content of the file that [`write`](Self::write) makes.
    pub fn text(addresses: &[String], keys: &str) -> String {
        format!("{ENDPOINT} {}\n{keys}", addresses.join(","))
    }
}
