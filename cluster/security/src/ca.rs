//! How a node obtains its cluster's certificate authority (CA).

use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use onefold_admin::{Claimant, redeem_in};
use onefold_cipher::Vault;
use onefold_tls::{
    CertificateAuthority, Connector, Keys, Protocol, Role, Subject, TlsError, Token, write_public,
    write_secret,
};
use onefold_transport::{CallError, Refusal, RemoteCode};

use super::{Encryption, SecurityConfig, SecurityError};
use crate::Startup;

const SECRET_FILE: &str = "tls/authority.pem";
/// The same in an encrypted folder.
const SEALED_FILE: &str = "tls/authority.sealed";
const PUBLIC_FILE: &str = "tls/ca.pem";
/// The number with which the node claims its token, until it has the authority.
const CLAIM_FILE: &str = "tls/claim";
/// Keeps a node from speaking plain text after its keys or flags were lost.
const MARK_FILE: &str = "encrypted";

/// The authority, if the cluster has its own.
pub(super) async fn obtain(
    config: &Startup<'_>,
) -> Result<Option<CertificateAuthority>, SecurityError> {
    let Startup { data_dir, vault, is_new, has_peers, .. } = *config;
    let (path, encryption) = (data_dir.join(SECRET_FILE), &config.security.encryption);
    let mark = || ensure_file(&data_dir.join(MARK_FILE), "This node speaks TLS only.\n");
    let sealed = read_sealed(data_dir, vault);
    let authority = match encryption {
        Encryption::Brought(files) => {
            let keys = files.read()?;
            if keys.subject().and_then(|it| it.role) != Some(Role::Node) {
                return Err(SecurityError::NoNode);
            }
            if !keys.is_valid_at(config.advertise) {
                return Err(SecurityError::OtherHost(config.advertise.to_owned()));
            }
            mark()?;
            return Ok(None);
        }
        _ if path.exists() => CertificateAuthority::read(&path)?,
        _ if let Some(pem) = &sealed => CertificateAuthority::from_pem(pem)?,
        // A plaintext directory that has lost the name of its cluster cannot be shown to be of the token's.
        Encryption::Invited(_)
            if !is_new && config.cluster.is_none() && !data_dir.join(MARK_FILE).exists() =>
        {
            return Err(SecurityError::OtherCluster);
        }
        Encryption::Invited(token) => ask(token, config).await?,
        Encryption::Keyed(key) => CertificateAuthority::of_key(key)?,
        _ if data_dir.join(MARK_FILE).exists() => return Err(SecurityError::Lost(path)),
        Encryption::Off => return Ok(None),
        _ if is_new && has_peers => return Err(SecurityError::Uninvited),
        Encryption::Needed if !is_new => return Err(SecurityError::Plain),
        Encryption::Needed | Encryption::Asked => CertificateAuthority::generate()?,
    };
    if matches!(encryption, Encryption::Invited(token) if !token.is_of(&authority)) {
        return Err(SecurityError::OtherCluster);
    }
    if let Encryption::Keyed(key) = encryption
        && !CertificateAuthority::of_key(key)?.has_key_of(&authority)
    {
        return Err(SecurityError::OtherKey);
    }
    match vault.key() {
        None if !path.exists() => write_secret(&path, &authority.secret_pem())?,
        Some(key) if path.exists() || sealed.is_none() => {
            write_secret(
                &data_dir.join(SEALED_FILE),
                &STANDARD.encode(key.seal(b"authority", authority.secret_pem().as_bytes())),
            )?;
            delete(&path);
        }
        _ => {}
    }
    delete(&data_dir.join(CLAIM_FILE));
    mark()?;
    ensure_file(&data_dir.join(PUBLIC_FILE), &authority.public_pem())?;
    Ok(Some(authority))
}

fn read_sealed(data_dir: &Path, vault: &Vault) -> Option<String> {
    let sealed = STANDARD.decode(std::fs::read(data_dir.join(SEALED_FILE)).ok()?).ok()?;
    String::from_utf8(vault.key()?.open(b"authority", &sealed)?).ok()
}

/// Writes only what is not there: a node has to start on a full disk.
fn ensure_file(path: &Path, text: &str) -> Result<(), TlsError> {
    if std::fs::read(path).is_ok_and(|found| found == text.as_bytes()) {
        Ok(())
    } else {
        write_public(path, text)
    }
}

/// A token is good for one claim, which may be repeated. So that a node which dies before it has the
/// answer can repeat it, the number is on disk first.
fn claim(data_dir: &Path) -> Result<[u8; 16], TlsError> {
    let path = data_dir.join(CLAIM_FILE);
    let kept = std::fs::read_to_string(&path).ok().and_then(|text| text.parse().ok());
    let number: u128 = kept.unwrap_or_else(rand::random);
    write_secret(&path, &number.to_string())?;
    Ok(number.to_le_bytes())
}

/// Waits for as long as the cluster does not answer.
async fn ask(token: &Token, config: &Startup<'_>) -> Result<CertificateAuthority, SecurityError> {
    let number = claim(config.data_dir)?;
    loop {
        match redeem_in(config.cluster, token, Claimant::Node(number)).await {
            Ok(pem) => return Ok(CertificateAuthority::from_pem(&pem)?),
            Err(CallError::Refused { reason: Refusal::OtherCluster { .. }, .. }) => {
                delete(&config.data_dir.join(CLAIM_FILE));
                // This fails, as it should, if the folder holds more than the claim.
                let _ = std::fs::remove_dir(config.data_dir.join("tls"));
                return Err(SecurityError::OtherCluster);
            }
            Err(error) if is_final(&error) => return Err(SecurityError::Refused(error)),
            Err(error) => tracing::info!("not let in yet: {error}"),
        }
    }
}

fn is_final(error: &CallError) -> bool {
    error.remote_code() == Some(RemoteCode::Denied)
        || matches!(error, CallError::Refused { reason: Refusal::Untrusted(_), .. })
}

/// How the cluster of a node that does not run is looked at, if its data directory has the CA's key.
///
/// # Errors
/// When that key is damaged.
pub fn offline_connector(
    data_dir: &Path,
    vault: &Vault,
) -> Result<Option<Connector>, SecurityError> {
    let path = data_dir.join(SECRET_FILE);
    let authority = match read_sealed(data_dir, vault) {
        _ if path.exists() => CertificateAuthority::read(&path)?,
        Some(pem) => CertificateAuthority::from_pem(&pem)?,
        None => return Ok(None),
    };
    let (subject, lifetime) =
        (Subject::new("repair", Role::Operator), Duration::from_secs(2 * 24 * 3600));
    let keys = Keys::from_pem(&authority.issue(&subject, &[], lifetime)?)?;
    Ok(Some(Connector::new(Protocol::Peer, &keys)?))
}

/// Whether a data directory holds the CA's key in encrypted form.
pub fn has_sealed_ca(data_dir: &Path) -> bool {
    data_dir.join(SEALED_FILE).exists()
}

/// Deletes what would let the machine of a removed node back in.
pub fn delete_credentials(data_dir: &Path) {
    delete(&data_dir.join(SECRET_FILE));
    delete(&data_dir.join(SEALED_FILE));
    super::admin_login::remove(&SecurityConfig::admin_login(data_dir));
}

pub(super) fn delete(path: &Path) {
    if let Err(error) = std::fs::remove_file(path)
        && path.exists()
    {
        tracing::warn!("delete {}, which is a key to the cluster: {error}", path.display());
    }
}
