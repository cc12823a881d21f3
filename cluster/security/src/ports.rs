//! The keys of each port: renewed before they end, and read again when their files change.

use std::sync::{Arc, mpsc};
use std::time::{Duration, SystemTime};

use onefold_services::CertificateCheck;
use onefold_tls::{
    Acceptor, Authenticator, CertificateAuthority, Connector, KeyFiles, Keys, Protocol, Role,
    Subject, TlsError,
};
use parking_lot::Mutex;

use super::Encryption;
use super::admin_login::AdminLogin;
use crate::Startup;

/// How often files and the clock are looked at.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How each kind of port is encrypted, if it is.
pub struct Ports {
    /// The peer port.
    pub peer: Option<Acceptor>,
    /// Towards other nodes.
    pub connector: Option<Connector>,
    /// The ports of etcd clients.
    pub etcd: Option<Acceptor>,
    /// S3, HTTP and services.
    pub https: Option<Acceptor>,
    /// Which names the certificate of those has.
    pub https_certificate: Option<Arc<dyn CertificateCheck>>,
    in_use: Vec<Arc<CurrentKeys>>,
    /// Its drop ends the renewals.
    _renewing: mpsc::Sender<()>,
}

impl Ports {
    pub(super) fn open(
        config: &Startup<'_>,
        authority: Option<Arc<CertificateAuthority>>,
        authenticator: Arc<dyn Authenticator>,
    ) -> Result<Self, TlsError> {
        let chosen = config.security;
        let files = |files: &KeyFiles| KeyRotation::new(Source::Files(files.clone()));
        let own =
            |authority, login| KeyRotation::new(Source::Own(Own::new(config, authority, login)));
        let mut node = match (&chosen.encryption, authority) {
            (Encryption::Brought(brought), _) => Some(files(brought)?),
            (_, Some(authority)) => Some(own(authority, Some(AdminLogin::open(config)?))?),
            (_, None) => None,
        };
        let mut https = chosen.https.as_ref().map(files).transpose()?;
        let mut etcd = chosen.etcd.as_ref().map(files).transpose()?;
        let is_auto = etcd.is_none() && chosen.etcd_auto_tls;
        if is_auto && node.is_none() {
            etcd = Some(own(Arc::new(CertificateAuthority::generate()?), None)?);
        }
        let serve = |rotation: Option<&mut KeyRotation>, protocol, asks_clients| {
            rotation
                .map(|it| it.acceptor(protocol, asks_clients, authenticator.clone()))
                .transpose()
        };
        let (_renewing, ended) = mpsc::channel();
        let ports = Self {
            peer: serve(node.as_mut(), Protocol::Peer, true)?,
            connector: node.as_mut().map(KeyRotation::connector).transpose()?,
            etcd: serve(etcd.as_mut().or(node.as_mut()), Protocol::Grpc, !is_auto)?,
            https: serve(https.as_mut().or(node.as_mut()), Protocol::Web, false)?,
            https_certificate: https.as_ref().or(node.as_ref()).map(KeyRotation::certificate),
            in_use: [&node, &etcd, &https]
                .into_iter()
                .flatten()
                .map(|rotation| rotation.current.clone())
                .collect(),
            _renewing,
        };
        let mut rotations: Vec<_> = [node, etcd, https].into_iter().flatten().collect();
        std::thread::Builder::new().name("onefold-keys".to_owned()).spawn(move || {
            while !rotations.is_empty()
                && ended.recv_timeout(POLL_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout)
            {
                rotations.iter_mut().for_each(KeyRotation::poll);
            }
        })?;
        Ok(ports)
    }

    /// When the first of the certificates in use ends, in seconds since 1970.
    pub fn expiry(&self) -> Option<u64> {
        self.in_use.iter().filter_map(|keys| keys.0.lock().expiry()).min()?.try_into().ok()
    }

    /// When the first CA ends that a port depends on, in seconds since 1970.
    pub fn authority_expiry(&self) -> Option<u64> {
        self.in_use.iter().filter_map(|keys| keys.0.lock().authority_expiry()).min()
    }
}

struct CurrentKeys(Mutex<Keys>);

impl CertificateCheck for CurrentKeys {
    fn covers(&self, host: &str) -> bool {
        self.0.lock().is_valid_at(&format!("{host}:443"))
    }
}

/// Keys, where the next come from, and who uses them.
struct KeyRotation {
    source: Source,
    keys: Keys,
    /// The same keys, for other threads.
    current: Arc<CurrentKeys>,
    subscribers: Vec<Subscriber>,
    /// What was last said to be wrong.
    problem: Option<String>,
}

type Subscriber = Box<dyn Fn(&Keys) -> Result<(), TlsError> + Send>;

enum Source {
    Files(KeyFiles),
    Own(Own),
}

impl Source {
    fn keys(&mut self) -> Result<Keys, TlsError> {
        match self {
            Self::Files(files) => files.read(),
            Self::Own(own) => own.issue(),
        }
    }
}

impl KeyRotation {
    fn new(mut source: Source) -> Result<Self, TlsError> {
        let keys = source.keys()?;
        let current = Arc::new(CurrentKeys(Mutex::new(keys.clone())));
        Ok(Self { source, keys, current, subscribers: Vec::new(), problem: None })
    }

    fn acceptor(
        &mut self,
        protocol: Protocol,
        asks_clients: bool,
        authenticator: Arc<dyn Authenticator>,
    ) -> Result<Acceptor, TlsError> {
        let fit = move |keys: &Keys| {
            if asks_clients { keys.clone() } else { keys.clone().without_trust() }
        };
        let acceptor = Acceptor::new(protocol, &fit(&self.keys), authenticator)?;
        let subscriber = acceptor.clone();
        self.subscribers.push(Box::new(move |keys| subscriber.replace(&fit(keys))));
        Ok(acceptor)
    }

    fn connector(&mut self) -> Result<Connector, TlsError> {
        let connector = Connector::new(Protocol::Peer, &self.keys)?;
        let subscriber = connector.clone();
        self.subscribers.push(Box::new(move |keys| subscriber.replace(keys)));
        Ok(connector)
    }

    fn certificate(&self) -> Arc<dyn CertificateCheck> {
        self.current.clone()
    }

    fn poll(&mut self) {
        let problem = self.renew().err().map(|error| error.to_string());
        if let Some(news) = problem.as_ref().filter(|_| problem != self.problem) {
            tracing::warn!("the former certificate stays in use: {news}");
        }
        self.problem = problem;
    }

    fn renew(&mut self) -> Result<(), TlsError> {
        if matches!(&self.source, Source::Own(own) if !own.is_due()) {
            return Ok(());
        }
        let keys = self.source.keys()?;
        if keys != self.keys {
            self.subscribers.iter().try_for_each(|notify| notify(&keys))?;
            *self.current.0.lock() = keys.clone();
            tracing::info!(name = keys.subject().map(|it| it.name), "new certificates are in use");
            self.keys = keys;
        }
        Ok(())
    }
}

/// What a node makes for itself. Its own key never reaches a disk.
struct Own {
    authority: Arc<CertificateAuthority>,
    hosts: Vec<String>,
    lifetime: Duration,
    issued_at: SystemTime,
    /// Where an administrator's login is kept, which names `address`.
    login: Option<AdminLogin>,
    address: String,
}

impl Own {
    fn new(
        config: &Startup<'_>,
        authority: Arc<CertificateAuthority>,
        login: Option<AdminLogin>,
    ) -> Self {
        let (lifetime, address) =
            (config.security.certificate_lifetime, config.advertise.to_owned());
        Self {
            authority,
            hosts: config.hosts.clone(),
            lifetime,
            issued_at: SystemTime::UNIX_EPOCH,
            login,
            address,
        }
    }

    /// Also when the clock was set back.
    fn is_due(&self) -> bool {
        !self.issued_at.elapsed().is_ok_and(|age| age < self.lifetime / 3)
    }

    fn issue(&mut self) -> Result<Keys, TlsError> {
        let Self { authority, hosts, lifetime, address, login, .. } = self;
        let node = authority.issue(&Subject::new("onefold node", Role::Node), hosts, *lifetime)?;
        if let Some(login) = login {
            let root = authority.issue(&Subject::new("root", Role::Admin), &[], *lifetime)?;
            if let Err(error) = login.write(std::slice::from_ref(address), &root) {
                tracing::warn!("the administrator's login is not renewed: {error}");
            }
        }
        self.issued_at = SystemTime::now();
        Keys::from_pem(&node)
    }
}
