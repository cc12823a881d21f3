//! Verifies the kinds of ECDSA that etcd takes and ring lacks: the curve P-521, and SHA-512 on any curve.

use p256::ecdsa::signature::hazmat::PrehashVerifier;
use rustls::SignatureScheme;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::alg_id::{
    ECDSA_P256, ECDSA_P384, ECDSA_P521, ECDSA_SHA256, ECDSA_SHA384, ECDSA_SHA512,
};
use rustls::pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm};
use sha2::{Digest, Sha256, Sha384, Sha512};

/// TLS 1.3 takes only the first of a scheme's algorithms; in TLS 1.2 a scheme does not name the curve.
static WITH_SHA512: [&dyn SignatureVerificationAlgorithm; 3] =
    [&Ecdsa(P521, SHA512), &Ecdsa(P384, SHA512), &Ecdsa(P256, SHA512)];
static P521_SHA256: Ecdsa = Ecdsa(P521, SHA256);
static P521_SHA384: Ecdsa = Ecdsa(P521, SHA384);

/// Adds them to ring's algorithms. Call it once: the lists are never freed.
pub(crate) fn extend(mut provider: CryptoProvider) -> CryptoProvider {
    let ring = &mut provider.signature_verification_algorithms;
    ring.all = [ring.all, &WITH_SHA512, &[&P521_SHA256, &P521_SHA384]].concat().leak();
    let mut mapping = ring.mapping.to_vec();
    for (scheme, algorithms) in &mut mapping {
        let added: &dyn SignatureVerificationAlgorithm = match *scheme {
            SignatureScheme::ECDSA_NISTP256_SHA256 => &P521_SHA256,
            SignatureScheme::ECDSA_NISTP384_SHA384 => &P521_SHA384,
            _ => continue,
        };
        *algorithms = [*algorithms, &[added]].concat().leak();
    }
    mapping.push((SignatureScheme::ECDSA_NISTP521_SHA512, &WITH_SHA512));
    ring.mapping = mapping.leak();
    provider
}

#[derive(Debug)]
struct Ecdsa(Curve, Hash);

type Verify = fn(key: &[u8], digest: &[u8], signature: &[u8]) -> Option<()>;

#[derive(Debug)]
struct Curve {
    id: AlgorithmIdentifier,
    verify: Verify,
}

#[derive(Debug)]
struct Hash {
    id: AlgorithmIdentifier,
    digest: fn(&[u8]) -> Vec<u8>,
}

macro_rules! curve {
    ($id:ident, $library:ident) => {
        Curve {
            id: $id,
            verify: |key, digest, signature| {
                let key = $library::ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?;
                let signature = $library::ecdsa::Signature::from_der(signature).ok()?;
                key.verify_prehash(digest, &signature).ok()
            },
        }
    };
}

const P256: Curve = curve!(ECDSA_P256, p256);
const P384: Curve = curve!(ECDSA_P384, p384);
const P521: Curve = curve!(ECDSA_P521, p521);
const SHA256: Hash = Hash { id: ECDSA_SHA256, digest: |it| Sha256::digest(it).to_vec() };
const SHA384: Hash = Hash { id: ECDSA_SHA384, digest: |it| Sha384::digest(it).to_vec() };
const SHA512: Hash = Hash { id: ECDSA_SHA512, digest: |it| Sha512::digest(it).to_vec() };

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        (self.0.verify)(key, &(self.1.digest)(message), signature).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.id
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.1.id
    }
}
