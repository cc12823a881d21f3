//! Two checks beyond the library's. Both leave chains and signatures to it.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use sha2::{Digest, Sha256};

use crate::keys::PROVIDER;
use crate::subject::subject_of;
use crate::{Authenticator, Protocol};

/// The methods that both traits have.
macro_rules! signatures {
    ($($verify:ident),*) => {
        $(fn $verify(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            $verify(message, certificate, signed, &PROVIDER.signature_verification_algorithms)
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
        let pinned = chain.iter().filter(|it| Sha256::digest(it)[..] == self.0);
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(pinned.cloned());
        WebPkiServerVerifier::builder_with_provider(roots.into(), PROVIDER.clone())
            .build()
            .map_err(|_| CertificateError::UnknownIssuer)?
            .verify_server_cert(server, chain, name, ocsp, now)
    }

    signatures!(verify_tls12_signature, verify_tls13_signature);
}

/// Asks the authenticator within the handshake, so that any client is told why it is refused.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) chains: Arc<dyn ClientCertVerifier>,
    pub(crate) protocol: Protocol,
    pub(crate) authenticator: Arc<dyn Authenticator>,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.protocol != Protocol::Peer
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chains.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        client: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.chains.verify_client_cert(client, chain, now)?;
        let subject = subject_of(client).ok_or(CertificateError::BadEncoding)?;
        self.authenticator.authenticate(&subject).ok_or(CertificateError::Revoked)?;
        Ok(verified)
    }

    signatures!(verify_tls12_signature, verify_tls13_signature);
}
