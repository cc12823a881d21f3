//! A cluster's own certificate authority.

use std::path::Path;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SignatureAlgorithm,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::certificate::GENERATION;
use crate::digest::sha256;
use crate::keys::{certificates, certified, pem, private_key};
use crate::subject::{PREFIX, subject_of};
use crate::{Subject, TlsError, Token, file};

const DAY: Duration = Duration::from_secs(24 * 3600);
const AUTHORITY_LIFETIME: Duration = DAY.saturating_mul(30 * 365);
/// Certificates begin so long ago, for clocks that are behind.
const BACKDATED: Duration = DAY.saturating_mul(2);

/// A certificate with the key that signs others.
pub struct CertificateAuthority {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl CertificateAuthority {
    /// One that nobody trusts yet.
    ///
    /// # Errors
    /// When the system gives no random numbers.
    pub fn generate() -> Result<Self, TlsError> {
        let key = KeyPair::generate()?;
        let params = authority_params(format!("Onefold authority {:016x}", rand::random::<u64>()));
        let certificate = params.self_signed(&key)?.der().clone();
        Ok(Self { certificate, issuer: Issuer::new(params, key) })
    }

    /// The authority of the RSA key in a file. Whoever has the key makes the same one, byte for byte,
    /// as tokens need: of the signatures that all clients accept, only RSA's are not random.
    ///
    /// # Errors
    /// When the file cannot be read, is open to others, or holds no such key.
    pub fn of_key(path: &Path) -> Result<Self, TlsError> {
        file::read(path, |text| {
            let key = KeyPair::try_from(&as_pkcs8(private_key(text)?)).ok();
            let key = key.filter(|key| key.algorithm() == &rcgen::PKCS_RSA_SHA256);
            let key = key.ok_or(TlsError::Missing("RSA key of 2,048 to 4,096 bits"))?;
            let digest = sha256(key.public_key_raw());
            let number = digest.iter().take(8).fold(0, |all, byte| all << 8 | u64::from(*byte));
            let mut params = authority_params(format!("Onefold authority {number:016x}"));
            params.not_before = rcgen::date_time_ymd(2020, 1, 1);
            params.not_after = rcgen::date_time_ymd(2120, 1, 1);
            let certificate = params.self_signed(&key)?.der().clone();
            Ok(Self { certificate, issuer: Issuer::new(params, key) })
        })
    }

    /// Whether what one of them signs is as good as the other's.
    pub fn has_key_of(&self, other: &Self) -> bool {
        self.issuer.key().public_key_raw() == other.issuer.key().public_key_raw()
    }

    /// Reads what [`secret_pem`](Self::secret_pem) gave.
    ///
    /// # Errors
    /// When it is anything else.
    pub fn from_pem(text: &str) -> Result<Self, TlsError> {
        let key = private_key(text)?;
        let pair = KeyPair::try_from(&key)?;
        let certificate = certified(certificates(text)?, key)?.cert[0].clone();
        let name = subject_of(&certificate).ok_or(TlsError::Missing("certificate"))?.name;
        Ok(Self { certificate, issuer: Issuer::new(authority_params(name), pair) })
    }

    /// The same from a file.
    ///
    /// # Errors
    /// Also when it cannot be read, or is open to others.
    pub fn read(path: &Path) -> Result<Self, TlsError> {
        file::read(path, Self::from_pem)
    }

    /// The certificate, for whoever shall trust it.
    pub fn public_pem(&self) -> String {
        pem("CERTIFICATE", &self.certificate)
    }

    /// The certificate and the key.
    pub fn secret_pem(&self) -> String {
        self.public_pem() + &pem("PRIVATE KEY", self.issuer.key().serialized_der())
    }

    fn fingerprint(&self) -> [u8; 32] {
        sha256(&self.certificate)
    }

    /// A certificate for the public half of a [`NewKey`], followed by the authority's. With `hosts` it is
    /// also that of a server at these names and addresses.
    ///
    /// # Errors
    /// When a host is none.
    pub fn sign(
        &self,
        public_key: &[u8],
        subject: &Subject,
        hosts: &[String],
        lifetime: Duration,
    ) -> Result<String, TlsError> {
        let mut params = params(subject, lifetime);
        params.subject_alt_names = CertificateParams::new(hosts)?.subject_alt_names;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if !hosts.is_empty() {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        let certificate = params.signed_by(&PublicKey(public_key), &self.issuer)?;
        Ok(pem("CERTIFICATE", certificate.der()) + &self.public_pem())
    }

    /// The same with a new key after it, as [`Keys::from_pem`](crate::Keys::from_pem) reads it.
    ///
    /// # Errors
    /// As [`sign`](Self::sign).
    pub fn issue(
        &self,
        subject: &Subject,
        hosts: &[String],
        lifetime: Duration,
    ) -> Result<String, TlsError> {
        let key = NewKey::generate()?;
        Ok(self.sign(key.public(), subject, hosts, lifetime)? + &key.secret_pem())
    }
}

impl Token {
    /// One with a new secret.
    pub fn generate(authority: &CertificateAuthority, addresses: Vec<String>) -> Self {
        Self { authority: authority.fingerprint(), secret: rand::random(), addresses }
    }

    /// Whether it is of this authority's cluster.
    pub fn is_of(&self, authority: &CertificateAuthority) -> bool {
        self.authority == authority.fingerprint()
    }
}

/// An ECDSA P-256 key that has no certificate yet.
pub struct NewKey(KeyPair);

impl NewKey {
    /// Draws one.
    ///
    /// # Errors
    /// When the system gives no random numbers.
    pub fn generate() -> Result<Self, TlsError> {
        Ok(Self(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?))
    }

    /// The half that an authority signs.
    pub fn public(&self) -> &[u8] {
        self.0.public_key_raw()
    }

    /// The half that stays here.
    pub fn secret_pem(&self) -> String {
        pem("PRIVATE KEY", self.0.serialized_der())
    }
}

struct PublicKey<'a>(&'a [u8]);

impl PublicKeyData for PublicKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

fn params(subject: &Subject, lifetime: Duration) -> CertificateParams {
    let (mut params, now) = (CertificateParams::default(), SystemTime::now());
    params.distinguished_name = distinguished_name(subject);
    params.not_before = (now - BACKDATED).into();
    params.not_after = (now + lifetime.min(AUTHORITY_LIFETIME)).into();
    params
}

/// Writes what [`subject_of`] reads.
fn distinguished_name(subject: &Subject) -> DistinguishedName {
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

fn authority_params(name: String) -> CertificateParams {
    let mut params = params(&Subject { name, ..Subject::default() }, AUTHORITY_LIFETIME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// Helm and older versions of OpenSSL write RSA keys bare; ring reads them wrapped (RFC 5208, section 5).
fn as_pkcs8(key: PrivateKeyDer<'static>) -> PrivateKeyDer<'static> {
    const RSA_ENCRYPTION: [u64; 7] = [1, 2, 840, 113_549, 1, 1, 1];
    let PrivateKeyDer::Pkcs1(bare) = &key else { return key };
    let wrapped = yasna::construct_der(|all| {
        all.write_sequence(|fields| {
            fields.next().write_u8(0);
            fields.next().write_sequence(|algorithm| {
                algorithm.next().write_oid(&RSA_ENCRYPTION.to_vec().into());
                algorithm.next().write_null();
            });
            fields.next().write_bytes(bare.secret_pkcs1_der());
        });
    });
    PrivateKeyDer::Pkcs8(wrapped.into())
}
