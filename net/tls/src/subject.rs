//! How a certificate names its [`Subject`]: `CN=NAME, O=onefold:ROLE`, for a user also `OU=onefold:NUMBER`, and
//! `generationQualifier=onefold:GENERATION` once all of the user's logins have been revoked.

use onefold_authz::{LoginId, Role, Subject};

use crate::TlsError;
use crate::certificate::{COMMON_NAME, Certificate, GENERATION, ORGANIZATION, UNIT};
use crate::digest::sha256;
use crate::keys::certificates;

pub(crate) const PREFIX: &str = "onefold:";

/// Whom the first certificate in a PEM text names. Nothing is verified.
///
/// # Errors
/// When the text has no certificate.
pub fn subject_of_pem(text: &str) -> Result<Subject, TlsError> {
    subject_of(&certificates(text)?[0]).ok_or(TlsError::Missing("certificate"))
}

pub(crate) fn subject_of(certificate: &[u8]) -> Option<Subject> {
    let certificate = Certificate::parse(certificate)?;
    let ours = |kind| certificate.names(kind).filter_map(|name| name.strip_prefix(PREFIX));
    Some(Subject {
        name: certificate.names(COMMON_NAME).last().unwrap_or_default().to_owned(),
        role: ours(ORGANIZATION).find_map(Role::named),
        user: ours(UNIT).find_map(|number| number.parse().ok()),
        login: Some(LoginId::of_key_digest(sha256(&certificate.public_key))),
        generation: ours(GENERATION).find_map(|number| number.parse().ok()).unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CertificateAuthority;

    #[test]
    fn a_certificate_has_the_login_that_its_key_is_revoked_by() {
        let text = CertificateAuthority::generate().unwrap().public_pem();
        let key = Certificate::parse(&certificates(&text).unwrap()[0]).unwrap().public_key;
        assert_eq!(subject_of_pem(&text).unwrap().login, Some(LoginId::of_public_key(&key)));
        // printf '' | sha256sum
        assert_eq!(LoginId::of_key_digest(sha256(b"")).to_string(), "e3b0c44298fc1c14");
    }
}
