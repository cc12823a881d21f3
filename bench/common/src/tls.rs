//! TLS for the clients that make the load, and certificates for the servers that they load.

use std::fmt;
use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, ConfigBuilder, RootCertStore};
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};

/// Longest silence of a server during a handshake.
const HANDSHAKE_MAX: Duration = Duration::from_secs(60);

/// How all connections of a cluster are made, those of clients and those between its servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    Tls,
    Plain,
}

impl Transport {
    /// What the flag `--plain` asks for.
    pub fn from_flag(is_plain: bool) -> Self {
        if is_plain { Self::Plain } else { Self::Tls }
    }

    /// The scheme of URLs.
    pub fn scheme(self) -> &'static str {
        match self {
            Self::Tls => "https",
            Self::Plain => "http",
        }
    }
}

/// The line of a result that says how it was measured.
impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tls => "connections: TLS, also between servers; clients use AES-128-GCM",
            Self::Plain => "connections: plaintext",
        })
    }
}

/// PEM files of an authority and of a certificate that it has signed.
#[derive(Clone)]
pub struct Certificates {
    pub authority: PathBuf,
    pub certificate: PathBuf,
    pub key: PathBuf,
}

impl Certificates {
    /// Makes new ones in a folder, for the servers and clients of a peer on loopback.
    ///
    /// # Errors
    ///
    /// `openssl` is missing or fails.
    pub fn create(folder: &Path) -> Result<Self> {
        let script = include_str!("../certificates.sh");
        run_openssl(Command::new("sh").args(["-c", script]).current_dir(folder))?;
        Ok(Self {
            authority: folder.join("ca.pem"),
            certificate: folder.join("cert.pem"),
            key: folder.join("key.pem"),
        })
    }

    /// The authority and the administrator's login, which Onefold writes into a data directory.
    pub fn of_onefold(data_dir: &Path) -> Self {
        let login = data_dir.join("tls/admin.pem");
        Self { authority: data_dir.join("tls/ca.pem"), certificate: login.clone(), key: login }
    }
}

/// Writes the key with which Onefold's nodes form a cluster when they start all at once.
///
/// # Errors
///
/// `openssl` is missing or fails.
pub fn create_authority_key(file: &Path) -> Result<()> {
    run_openssl(Command::new("openssl").args(["genrsa", "-out"]).arg(file).arg("2048"))
}

fn run_openssl(command: &mut Command) -> Result<()> {
    let output = command.output().context("openssl cannot be started")?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "openssl has failed; TLS needs its version 3: {message}");
    Ok(())
}

/// The settings of a client of one cluster.
#[derive(Clone)]
pub struct TlsClient {
    config: Arc<ClientConfig>,
    /// The same for tonic, which takes no settings of rustls.
    tonic: ClientTlsConfig,
}

impl TlsClient {
    /// A client of HTTP/1.1 that shows no certificate.
    ///
    /// # Errors
    ///
    /// The authority's file cannot be read.
    pub fn for_http(authority: &Path) -> Result<Self> {
        let config = trusting(authority)?.with_no_client_auth();
        Self::new(config, b"http/1.1", authority)
    }

    /// A client of gRPC that shows a certificate.
    ///
    /// # Errors
    ///
    /// A file cannot be read.
    pub fn for_grpc(files: &Certificates) -> Result<Self> {
        let certificate = CertificateDer::from_pem_file(&files.certificate)?;
        let key = PrivateKeyDer::from_pem_file(&files.key)?;
        let config = trusting(&files.authority)?.with_client_auth_cert(vec![certificate], key)?;
        let client = Self::new(config, b"h2", &files.authority)?;
        let identity = Identity::from_pem(fs::read(&files.certificate)?, fs::read(&files.key)?);
        Ok(Self { tonic: client.tonic.identity(identity), ..client })
    }

    fn new(mut config: ClientConfig, protocol: &[u8], authority: &Path) -> Result<Self> {
        config.alpn_protocols = vec![protocol.to_vec()];
        // All servers have the same address, and would be offered each other's tickets.
        config.resumption = Resumption::disabled();
        let authority = Certificate::from_pem(fs::read(authority)?);
        let tonic = ClientTlsConfig::new().ca_certificate(authority);
        Ok(Self { config: Arc::new(config), tonic })
    }

    /// Completes a handshake on a socket that blocks, and leaves it with a timeout for reads.
    ///
    /// # Errors
    ///
    /// The server refuses, is silent, or is not trusted.
    pub fn handshake(&self, socket: &mut TcpStream) -> Result<ClientConnection> {
        let address = socket.peer_addr()?;
        let mut session = ClientConnection::new(self.config.clone(), address.ip().into())?;
        socket.set_read_timeout(Some(HANDSHAKE_MAX))?;
        while session.is_handshaking() {
            session.complete_io(socket).with_context(|| format!("no TLS with {address}"))?;
        }
        Ok(session)
    }
}

/// Where tonic's client reaches a server.
///
/// # Errors
///
/// The address or a certificate is malformed.
pub fn grpc_endpoint(address: &str, tls: Option<&TlsClient>) -> Result<Endpoint> {
    let Some(tls) = tls else { return Ok(Endpoint::from_shared(format!("http://{address}"))?) };
    Ok(Endpoint::from_shared(format!("https://{address}"))?.tls_config(tls.tonic.clone())?)
}

/// Offers one cipher, so that every server has to take the same. It is the one that Go prefers.
fn trusting(
    authority: &Path,
) -> Result<ConfigBuilder<ClientConfig, rustls::client::WantsClientCert>> {
    #[expect(
        deprecated,
        reason = "the provider that Onefold has; aws-lc takes minutes more to build"
    )]
    let provider = CryptoProvider {
        cipher_suites: vec![ring::cipher_suite::TLS13_AES_128_GCM_SHA256],
        ..ring::default_provider()
    };
    // For tonic. It fails only when an earlier call has installed the same.
    let _ = provider.clone().install_default();
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(authority)?)?;
    let builder = ClientConfig::builder_with_provider(Arc::new(provider));
    Ok(builder.with_protocol_versions(&[&rustls::version::TLS13])?.with_root_certificates(roots))
}
