//! The certificates of an encrypted cluster whose clocks are changed.
//!
//! A node issues its own certificate by its own clock, and with a wrong one nobody accepts it. So torture
//! stands in for an authority of the operator, whose certificates are valid by every clock of a run.

use std::path::Path;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use onefold_tls::{Role, write_public, write_secret};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair,
    PKCS_ECDSA_P256_SHA256, date_time_ymd,
};

const FIRST_YEAR: i32 = 2000;
const LAST_YEAR: i32 = 2200;

const AUTHORITY_FILE: &str = "authority.crt";
const NODE_FILE: &str = "node.crt";
const NODE_KEY_FILE: &str = "node.key";

/// What nodes and clients need.
pub struct Issued {
    /// The flags of `onefold start`, which are the same for all nodes.
    pub node_flags: Vec<String>,
    /// An administrator's certificates and key.
    pub login: String,
}

/// Makes an authority, and writes the nodes' files into a folder.
pub fn issue(folder: &Path) -> anyhow::Result<Issued> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let mut authority = params("torture authority")?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let trusted = pem("CERTIFICATE", authority.self_signed(&key)?.der());
    let issuer = Issuer::new(authority, key);

    let node = sign(&issuer, "node", Role::Node)?;
    write_public(&folder.join(AUTHORITY_FILE), &trusted)?;
    write_public(&folder.join(NODE_FILE), &node.certificate)?;
    write_secret(&folder.join(NODE_KEY_FILE), &node.key)?;
    let flag = |name: &str, file: &str| format!("--{name}={}", folder.join(file).display());
    let node_flags = vec![
        flag("peer-cert-file", NODE_FILE),
        flag("peer-key-file", NODE_KEY_FILE),
        flag("peer-trusted-ca-file", AUTHORITY_FILE),
    ];

    let administrator = sign(&issuer, "torture", Role::Admin)?;
    let login = [administrator.certificate, trusted, administrator.key].concat();
    Ok(Issued { node_flags, login })
}

/// A certificate and its key, as PEM.
struct Signed {
    certificate: String,
    key: String,
}

fn sign(issuer: &Issuer<'_, KeyPair>, name: &str, role: Role) -> anyhow::Result<Signed> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let mut leaf = params(name)?;
    leaf.is_ca = IsCa::ExplicitNoCa;
    leaf.distinguished_name.push(DnType::OrganizationName, format!("onefold:{}", role.name()));
    let certificate = pem("CERTIFICATE", leaf.signed_by(&key, issuer)?.der());
    Ok(Signed { certificate, key: pem("PRIVATE KEY", key.serialized_der()) })
}

fn params(name: &str) -> anyhow::Result<CertificateParams> {
    let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()])?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = date_time_ymd(FIRST_YEAR, 1, 1);
    params.not_after = date_time_ymd(LAST_YEAR, 1, 1);
    Ok(params)
}

fn pem(label: &str, der: &[u8]) -> String {
    const LINE_BYTES: usize = 48;
    let lines: Vec<_> = der.chunks(LINE_BYTES).map(|line| BASE64_STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use onefold_tls::{KeyFiles, Keys};

    use super::*;
    use crate::clock_faults::ERRORS_SECONDS;

    #[test]
    fn a_node_and_an_administrator_get_certificates_that_outlast_every_wrong_clock() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path();
        let login = Keys::from_pem(&issue(folder).unwrap().login).unwrap();
        let files = KeyFiles {
            own: Some((folder.join(NODE_FILE), folder.join(NODE_KEY_FILE))),
            trusted: Some(folder.join(AUTHORITY_FILE)),
        };
        let node = files.read().unwrap();
        assert!(node.is_valid_at("127.0.0.1:7000"));
        assert_eq!(node.subject().unwrap().role, Some(Role::Node));
        assert_eq!(login.subject().unwrap().role, Some(Role::Admin));

        let first = date_time_ymd(FIRST_YEAR, 1, 1).unix_timestamp();
        let valid = first..node.expiry().unwrap();
        for error in ERRORS_SECONDS {
            assert!(valid.contains(&(Timestamp::now().as_second() + error)), "{error}");
        }
    }
}
