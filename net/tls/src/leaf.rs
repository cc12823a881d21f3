//! End-entity certificates that are sound by RFC 5280, and outside the profile of the web that webpki enforces:
//! those of version 1, those marked as an authority, for any purpose, or with critical policies.
//!
//! webpki gets a copy without these traits, and checks path, dates, purposes and constraints as ever. The issuer's
//! signature is verified over the original bytes.

use std::sync::Arc;

use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
    TrustAnchor, UnixTime,
};
use rustls::{CertificateError, OtherError};
use webpki::{EndEntityCert, KeyUsage};
use yasna::Tag;

use crate::certificate::elements;
use crate::keys::PROVIDER;

/// DER: the field `version` with the value for 3, the tag of `extensions`, and object identifiers below 2.5.29.
const VERSION_3: [u8; 5] = [0xa0, 3, 2, 1, 2];
const EXTENSIONS_TAG: u8 = 0xa3;
const BASIC_CONSTRAINTS: &[u8] = &[6, 3, 0x55, 29, 19];
const POLICIES: &[u8] = &[6, 3, 0x55, 29, 32];
const EXTENDED_KEY_USAGE: &[u8] = &[6, 3, 0x55, 29, 37];
const ANY_USAGE: &[u8] = &[6, 4, 0x55, 29, 37, 0];

/// The first certificate of a chain.
#[derive(Debug)]
pub(crate) struct Leaf {
    /// The copy, with the same names, dates and key.
    pub(crate) normalized: CertificateDer<'static>,
    /// The `TBSCertificate` of the copy, and that which the issuer signed.
    normalized_tbs: Vec<u8>,
    signed_tbs: Vec<u8>,
}

impl Leaf {
    pub(crate) fn parse(der: &[u8]) -> Result<Self, CertificateError> {
        Self::normalize(der).ok_or(CertificateError::BadEncoding)
    }

    fn normalize(der: &[u8]) -> Option<Self> {
        let [signed_tbs, algorithm, signature] = elements(der)?.try_into().ok()?;
        let mut fields = elements(&signed_tbs)?;
        if !fields.first()?.starts_with(&VERSION_3[..1]) {
            fields.insert(0, VERSION_3.into());
        }
        if let Some(last) = fields.last_mut().filter(|it| it.starts_with(&[EXTENSIONS_TAG])) {
            let tag = Tag::context(3);
            let list = yasna::parse_der(last, |it| it.read_tagged(tag, |it| it.read_der()));
            let mut extensions = elements(&list.ok()?)?;
            extensions.retain(|extension| !is_no_restriction(extension));
            let list = sequence(&extensions);
            *last = yasna::construct_der(|it| it.write_tagged(tag, |it| it.write_der(&list)));
        }
        let normalized_tbs = sequence(&fields);
        let normalized = sequence(&[normalized_tbs.clone(), algorithm, signature]).into();
        Some(Self { normalized, normalized_tbs, signed_tbs })
    }

    /// Whether it is for this usage, valid now, and issued under one of the roots.
    pub(crate) fn verify(
        &self,
        usage: KeyUsage,
        chain: &[CertificateDer<'_>],
        roots: &[TrustAnchor<'_>],
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let algorithms = PROVIDER.signature_verification_algorithms.all.iter();
        let algorithms: Vec<_> = algorithms.map(|it| OverOriginal(*it, self)).collect();
        let algorithms: Vec<_> = algorithms.iter().map(|it| it as _).collect();
        let leaf = EndEntityCert::try_from(&self.normalized);
        leaf.and_then(|it| {
            it.verify_for_usage(&algorithms, roots, chain, now, usage, None, None).map(drop)
        })
        // rustls chooses the client's alert by this.
        .map_err(|error| match error {
            webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
            webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
            webpki::Error::CertExpired { .. } => CertificateError::Expired,
            webpki::Error::CertNotValidYet { .. } => CertificateError::NotValidYet,
            webpki::Error::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
            other => CertificateError::Other(OtherError(Arc::new(other))),
        })
    }
}

/// Whether an extension is known, and takes nothing from what an end entity may do. No policy is required here.
fn is_no_restriction(extension: &[u8]) -> bool {
    let parts = elements(extension).unwrap_or_default();
    let [id, .., value] = &parts[..] else { return false };
    let usages = || elements(&yasna::parse_der(value, |it| it.read_bytes()).ok()?);
    match &id[..] {
        BASIC_CONSTRAINTS | POLICIES => true,
        EXTENDED_KEY_USAGE => usages().is_some_and(|all| all.iter().any(|it| it == ANY_USAGE)),
        _ => false,
    }
}

fn sequence(elements: &[Vec<u8>]) -> Vec<u8> {
    yasna::construct_der(|all| {
        all.write_sequence(|all| elements.iter().for_each(|it| all.next().write_der(it)));
    })
}

/// An algorithm that is asked about a leaf's copy, and answers about the leaf.
#[derive(Debug)]
struct OverOriginal<'a>(&'a dyn SignatureVerificationAlgorithm, &'a Leaf);

impl SignatureVerificationAlgorithm for OverOriginal<'_> {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let Self(algorithm, leaf) = self;
        // The copy cannot pass for an intermediate by this: without basic constraints it is no authority.
        let signed = if message == leaf.normalized_tbs { &leaf.signed_tbs } else { message };
        algorithm.verify_signature(key, signed, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuzz_leaf() {
        let text = crate::CertificateAuthority::generate().unwrap().secret_pem();
        let seed = crate::keys::certificates(&text).unwrap()[0].to_vec();
        onefold_fuzz::Target::new("leaf", [seed]).run(|der| Leaf::parse(der).map(drop));
    }
}
