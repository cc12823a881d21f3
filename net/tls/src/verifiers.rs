//! Checks beyond the library's. All leave chains and signatures to it.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, OtherError,
    RootCertStore, SignatureScheme,
};
use webpki::KeyUsage;

use crate::certificate::Certificate;
use crate::digest::sha256;
use crate::keys::PROVIDER;
use crate::leaf::Leaf;
use crate::subject::subject_of;
use crate::{Authenticator, Protocol};

/// The keys that ring verifies.
const RSA_BITS: std::ops::RangeInclusive<usize> = 2048..=8192;

#[derive(Debug, thiserror::Error)]
#[error("its RSA key has {0} bits; make one of 2048 to 8192")]
struct RsaKeySize(usize);

/// The methods that both traits have.
macro_rules! signatures {
    ($($verify:ident),*) => {
        $(fn $verify(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let certificate = Leaf::parse(certificate)?.normalized;
            $verify(message, &certificate, signed, &PROVIDER.signature_verification_algorithms)
        })*

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            PROVIDER.signature_verification_algorithms.supported_schemes()
        }
    };
}

/// Trusts the authority with this SHA-256, whose certificate the server has to send along.
#[derive(Debug)]
pub(crate) struct Pinned(pub(crate) [u8; 32]);

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let pinned = chain.iter().filter(|certificate| sha256(certificate) == self.0);
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(pinned.cloned());
        WebPkiServerVerifier::builder_with_provider(roots.into(), PROVIDER.clone())
            .build()
            .map_err(|_| CertificateError::UnknownIssuer)?
            .verify_server_cert(server, chain, name, ocsp, now)
    }

    signatures!(verify_tls12_signature, verify_tls13_signature);
}

/// The configuration of a client of servers outside the cluster. As with OpenSSL, one of the `roots` may be the
/// server's own self-signed certificate, also if that is marked as an authority.
pub fn external_client(roots: RootCertStore) -> ClientConfig {
    ClientConfig::builder_with_provider(PROVIDER.clone())
        .with_safe_default_protocol_versions()
        .expect("the provider has cipher suites for each version")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(External(roots)))
        .with_no_client_auth()
}

#[derive(Debug)]
struct External(RootCertStore);

impl ServerCertVerifier for External {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let leaf = Leaf::parse(server)?;
        leaf.verify(KeyUsage::server_auth(), chain, &self.0.roots, now)?;
        verify_server_name(&ParsedCertificate::try_from(&leaf.normalized)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    signatures!(verify_tls12_signature, verify_tls13_signature);
}

/// Asks the authenticator within the handshake, so that any client is told why it is refused.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) roots: RootCertStore,
    /// Their subjects.
    pub(crate) hints: Vec<DistinguishedName>,
    pub(crate) protocol: Protocol,
    pub(crate) authenticator: Arc<dyn Authenticator>,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.protocol != Protocol::Peer
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        client: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // ring would only say that a signature is wrong.
        if let Some(bits) = Certificate::parse(client).and_then(|it| it.rsa_bits())
            && !RSA_BITS.contains(&bits)
        {
            return Err(CertificateError::Other(OtherError(Arc::new(RsaKeySize(bits)))).into());
        }
        Leaf::parse(client)?.verify(KeyUsage::client_auth(), chain, &self.roots.roots, now)?;
        let subject = subject_of(client).ok_or(CertificateError::BadEncoding)?;
        self.authenticator.authenticate(&subject).ok_or(CertificateError::Revoked)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures!(verify_tls12_signature, verify_tls13_signature);
}
