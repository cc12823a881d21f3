//! What the console tells clients about this node's ports.

use std::net::SocketAddr;

use onefold_console::{ClientPort, ClientPorts, Issuer};
use onefold_membership::addresses::client_address;
use onefold_security::Security;
use onefold_types::address;

use crate::config::NodeConfig;

/// The ports of S3 and etcd, as they were opened.
pub(crate) fn describe(config: &NodeConfig, security: &Security) -> ClientPorts {
    ClientPorts { s3: s3(config, security), etcd: etcd(config, security) }
}

/// Where etcd clients are sent.
pub(crate) fn etcd_address(config: &NodeConfig) -> String {
    let advertised = config.etcd_advertise.clone();
    advertised.unwrap_or_else(|| client_address(&config.advertise, &config.etcd_listen))
}

fn s3(config: &NodeConfig, security: &Security) -> ClientPort {
    let ports = &security.ports;
    let issuer = if config.security.https.is_some() {
        Some(Issuer::Other)
    } else {
        ports.https.is_some().then_some(Issuer::Cluster)
    };
    // The console has the same certificate, so the browser has used a name that is in it.
    let host = address::host(&config.s3_listen);
    let is_not_certified =
        ports.https_certificate.as_ref().is_some_and(|names| !names.covers(host));
    ClientPort {
        address: client_address(&config.advertise, &config.s3_listen),
        is_at_console_host: listens_everywhere(&config.s3_listen) || is_not_certified,
        issuer,
        needs_client_certificate: false,
    }
}

fn etcd(config: &NodeConfig, security: &Security) -> ClientPort {
    let chosen = &config.security;
    let has_tls = security.ports.peer.is_some();
    let issuer = if chosen.etcd.is_some() {
        Some(Issuer::Other)
    } else if has_tls {
        Some(Issuer::Cluster)
    } else {
        chosen.etcd_auto_tls.then_some(Issuer::Temporary)
    };
    let needs_client_certificate = match &chosen.etcd {
        Some(files) => files.trusted.is_some(),
        None => has_tls && !chosen.etcd_auto_tls,
    };
    let has_certificate_of_console = chosen.etcd.is_none() && chosen.https.is_none();
    let takes_any_host = config.etcd_advertise.is_none() && listens_everywhere(&config.etcd_listen);
    ClientPort {
        address: etcd_address(config),
        is_at_console_host: takes_any_host && (issuer.is_none() || has_certificate_of_console),
        issuer,
        needs_client_certificate,
    }
}

fn listens_everywhere(listen: &str) -> bool {
    listen.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_unspecified())
}
