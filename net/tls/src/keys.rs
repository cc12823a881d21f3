//! What one side shows, and whom it believes.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::UNIX_EPOCH;

use base64::prelude::{BASE64_STANDARD, Engine};
use humantime::format_rfc3339_seconds;
use rustls::client::verify_server_name;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CipherSuite, RootCertStore, SupportedProtocolVersion};

use crate::certificate::Certificate;
use crate::connector::server_name;
use crate::leaf::Leaf;
use crate::subject::subject_of;
use crate::{Login, Subject, TlsError, file};

#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange; aws-lc takes minutes more to build"
)]
pub(crate) static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    let mut provider = rustls::crypto::ring::default_provider();
    // It is as strong as the key exchange, and takes ten rounds where AES-256 takes fourteen.
    provider.cipher_suites.sort_by_key(|it| it.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    #[cfg(feature = "all-ecdsa")]
    let provider = crate::ecdsa::extend(provider);
    Arc::new(provider)
});

/// What is spoken within TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// That of the peer port: TLS 1.3 only. A client without a certificate is heard, for its token.
    Peer,
    /// gRPC or HTTP/1.1. A client needs a certificate if the server trusts any authority.
    Grpc,
    /// Anything else. Clients are not asked for certificates.
    Web,
}

impl Protocol {
    pub(crate) fn versions(self) -> &'static [&'static SupportedProtocolVersion] {
        static NEWEST: [&SupportedProtocolVersion; 1] = [&rustls::version::TLS13];
        if self == Self::Peer { &NEWEST } else { rustls::DEFAULT_VERSIONS }
    }

    pub(crate) fn alpn(self) -> Vec<Vec<u8>> {
        if self == Self::Grpc { vec![b"h2".into(), b"http/1.1".into()] } else { Vec::new() }
    }
}

/// A certificate with its key, and the authorities that are trusted. Either may be missing.
#[derive(Clone)]
pub struct Keys {
    own: Option<Arc<CertifiedKey>>,
    trusted: Vec<CertificateDer<'static>>,
    pub(crate) origin: Option<Origin>,
}

/// The files that keys were read from.
#[derive(Clone)]
pub(crate) enum Origin {
    Login(PathBuf),
    Files(KeyFiles),
}

impl Keys {
    /// Reads a certificate, its key, and after the certificate the authorities above it.
    ///
    /// # Errors
    /// When one of them is missing, they do not fit, or the certificate is not valid now.
    pub fn from_pem(text: &str) -> Result<Self, TlsError> {
        let chain = certificates(text)?;
        let trusted = chain[1..].to_vec();
        if trusted.is_empty() {
            return Err(TlsError::Missing("certificate of an authority"));
        }
        Ok(Self { own: Some(certified(chain, private_key(text)?)?), trusted, origin: None })
    }

    /// What their files hold now, if that is whole, valid, and names the same person.
    pub(crate) fn read_again(&self) -> Option<Self> {
        // A pipe gives its content once, and opening it again could wait for ever.
        let now = match self.origin.as_ref()? {
            Origin::Login(path) => path.is_file().then(|| Login::read(path))?.ok()?.keys,
            Origin::Files(files) => {
                let own = files.own.iter().flat_map(|(certificate, key)| [certificate, key]);
                own.chain(&files.trusted).all(|it| it.is_file()).then(|| files.read())?.ok()?
            }
        };
        let name = |keys: &Self| keys.subject().map(|it| it.name);
        (name(&now) == name(self)).then_some(now)
    }

    /// The same certificate, without trust in anybody.
    #[must_use]
    pub fn without_trust(self) -> Self {
        Self { trusted: Vec::new(), ..self }
    }

    /// Whom the own certificate names.
    pub fn subject(&self) -> Option<Subject> {
        subject_of(self.chain()?.first()?)
    }

    /// That of the own certificate, as an authority signs it.
    #[doc(hidden)]
    pub fn public_key(&self) -> Option<Vec<u8>> {
        Certificate::parse(self.chain()?.first()?)?.raw_public_key()
    }

    /// The login that they were read from.
    #[doc(hidden)]
    pub fn login_path(&self) -> Option<&Path> {
        let Some(Origin::Login(path)) = &self.origin else { return None };
        Some(path)
    }

    /// Whether the own certificate names the host of `address`, `HOST:PORT`.
    pub fn is_valid_at(&self, address: &str) -> bool {
        let own = self.chain().and_then(|chain| ParsedCertificate::try_from(chain.first()?).ok());
        let both = own.zip(server_name(address).ok());
        both.is_some_and(|(own, name)| verify_server_name(&own, &name).is_ok())
    }

    /// When the own certificate ends, in seconds since 1970.
    pub fn expiry(&self) -> Option<i64> {
        let certificate = Certificate::parse(self.chain()?.first()?)?;
        let since_1970 = certificate.until.duration_since(UNIX_EPOCH).ok()?;
        since_1970.as_secs().try_into().ok()
    }

    /// When the first CA ends that these keys depend on, in seconds since 1970: one above the own certificate, or
    /// the last of the trusted ones. A CA that was renewed, or that only lingers in a bundle, does not count.
    pub fn authority_expiry(&self) -> Option<u64> {
        let parse = |all: &[CertificateDer<'_>]| {
            Vec::from_iter(all.iter().filter_map(|der| Certificate::parse(der)))
        };
        let chain = parse(self.chain().unwrap_or_default());
        let trusted = parse(&self.trusted);
        let mut ends = Vec::from_iter(trusted.iter().map(|authority| authority.until).max());
        for certificate in &chain {
            let issuers = chain[1..]
                .iter()
                .chain(&trusted)
                .filter(|authority| certificate.names_as_issuer(authority));
            ends.extend(issuers.map(|authority| authority.until).max());
        }
        Some(ends.into_iter().min()?.duration_since(UNIX_EPOCH).ok()?.as_secs())
    }

    /// The authorities that are trusted.
    pub fn trusted_pem(&self) -> String {
        self.trusted.iter().map(|authority| pem("CERTIFICATE", authority)).collect()
    }

    fn chain(&self) -> Option<&[CertificateDer<'static>]> {
        Some(&self.own.as_ref()?.cert)
    }

    pub(crate) fn own(&self) -> Option<Arc<SingleCertAndKey>> {
        Some(Arc::new(self.own.clone()?.into()))
    }

    pub(crate) fn roots(&self) -> Result<RootCertStore, TlsError> {
        let mut roots = RootCertStore::empty();
        self.trusted.iter().try_for_each(|authority| roots.add(authority.clone()))?;
        Ok(roots)
    }
}

impl PartialEq for Keys {
    fn eq(&self, other: &Self) -> bool {
        self.chain() == other.chain() && self.trusted == other.trusted
    }
}

/// Where keys are that somebody else made.
#[derive(Clone, Debug, Default)]
pub struct KeyFiles {
    /// The certificate with its chain, and the key.
    pub own: Option<(PathBuf, PathBuf)>,
    /// The authorities that are trusted.
    pub trusted: Option<PathBuf>,
}

impl KeyFiles {
    /// What is in the files now.
    ///
    /// # Errors
    /// As [`Keys::from_pem`], and when a file cannot be read or the key is open to others.
    pub fn read(&self) -> Result<Keys, TlsError> {
        let own = self.own.as_ref().map(|(certificate, key)| {
            let key = file::read(key, private_key)?;
            file::read(certificate, |text| certified(certificates(text)?, key))
        });
        let trusted = self.trusted.as_ref().map(|path| file::read(path, certificates));
        Ok(Keys {
            own: own.transpose()?,
            trusted: trusted.transpose()?.unwrap_or_default(),
            origin: Some(Origin::Files(self.clone())),
        })
    }
}

/// At least one.
pub(crate) fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    all.ok().filter(|all| !all.is_empty()).ok_or(TlsError::Missing("certificate"))
}

pub(crate) fn private_key(text: &str) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(text.as_bytes())
        .map_err(|_| TlsError::Missing("unencrypted private key"))
}

pub(crate) fn certified(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<CertifiedKey>, TlsError> {
    let first = Certificate::parse(&chain[0]).ok_or(TlsError::Missing("certificate"))?;
    if !first.is_valid_now() {
        let from = format_rfc3339_seconds(first.from).to_string();
        let until = format_rfc3339_seconds(first.until).to_string();
        return Err(TlsError::NotNow { from, until });
    }
    let leaf = Leaf::parse(&chain[0]).map_err(rustls::Error::from)?;
    match CertifiedKey::from_der(vec![leaf.normalized], key, &PROVIDER) {
        Err(rustls::Error::InconsistentKeys(_)) => Err(TlsError::Mismatch),
        certified => Ok(Arc::new(CertifiedKey::new(chain, certified?.key))),
    }
}

pub(crate) fn pem(label: &str, der: &[u8]) -> String {
    let lines: Vec<_> = der.chunks(48).map(|line| BASE64_STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}
