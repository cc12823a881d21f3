//! How a certificate names its [`Subject`]: `CN=NAME, O=onefold:ROLE`, for a user also `OU=onefold:NUMBER`, and
//! `generationQualifier=onefold:GENERATION` once all of the user's logins have been revoked.

use onefold_authz::{LoginId, Role, Subject};
use rcgen::{DistinguishedName, DnType};

use crate::TlsError;
use crate::certificate::{COMMON_NAME, Certificate, GENERATION, ORGANIZATION, UNIT};
use crate::keys::certificates;

const PREFIX: &str = "onefold:";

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
        login: Some(LoginId::of_public_key(&certificate.public_key)),
        generation: ours(GENERATION).find_map(|number| number.parse().ok()).unwrap_or_default(),
    })
}

pub(crate) fn distinguished_name(subject: &Subject) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    if let Some(role) = subject.role {
        name.push(DnType::OrganizationName, format!("{PREFIX}{}", role.name()));
    }
    if let Some(user) = subject.user {
        name.push(DnType::OrganizationalUnitName, format!("{PREFIX}{user}"));
    }
    if subject.generation > 0 {
        name.push(
            DnType::CustomDnType(GENERATION.into()),
            format!("{PREFIX}{}", subject.generation),
        );
    }
    name.push(DnType::CommonName, subject.name.as_str());
    name
}
