//! The options of services in the system keyspace, as tagged values.
//!
//! ```text
//! services/options/<name>/<token>   all options, with secrets; read when they are needed
//! services/profile/<name>           kind and host names, which every node's catalog follows
//! ```
//!
//! Both are written in one transaction. A module for Onefold's own interface that never had an option has neither.

use std::collections::BTreeSet;

use onefold_kv::{
    Compare, CompareResult, CompareTarget, KvError, Operation, PutRequest, RangeRequest, TxnRequest,
};
use onefold_pair::process::Launch;
use onefold_types::service_options::{HostName, ServiceKind, ServiceOptions};
use onefold_types::tagged::{self, Record};
use onefold_types::{Feature, Revision};
use serde::{Deserialize, Serialize};

use crate::store::{Deployment, ENTRIES, OPTIONS, PROFILES, Store, entry_key};

/// What every node has to know of a service to serve its port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Profile {
    pub(crate) kind: ServiceKind,
    pub(crate) hosts: BTreeSet<HostName>,
}

impl Record for Profile {
    const NAME: &'static str = "the profile of a service";

    fn required(&self) -> Vec<Feature> {
        vec![Feature::WasiServices, Feature::ServiceOptions]
    }
}

/// # Errors
/// `Internal`, with the key, for a record that cannot be read.
pub(crate) fn decode_tagged<T: Record>(key: &[u8], value: &[u8]) -> Result<T, KvError> {
    tagged::decode(value).map_err(|error| {
        let key = String::from_utf8_lossy(key);
        KvError::Internal {
            reason: format!("the cluster's record {key:?} cannot be read: {error}"),
        }
    })
}

fn options_key(Deployment { name, token, .. }: &Deployment) -> String {
    format!("{OPTIONS}{name}/{token:016x}")
}

impl Store {
    /// The options of a service, with every change that was acknowledged.
    pub(crate) async fn options(&self, deployment: &Deployment) -> Result<ServiceOptions, KvError> {
        self.read_options(RangeRequest::key(options_key(deployment))).await
    }

    /// The options as the nearest replica has them, which needs no majority.
    pub(crate) async fn recent_options(
        &self,
        deployment: &Deployment,
    ) -> Result<ServiceOptions, KvError> {
        let request = RangeRequest::key(options_key(deployment));
        self.read_options(RangeRequest { serializable: true, ..request }).await
    }

    async fn read_options(&self, request: RangeRequest) -> Result<ServiceOptions, KvError> {
        match self.kv().range(request).await?.kvs.first() {
            Some(found) => decode_tagged(&found.key, &found.value),
            None => Ok(ServiceOptions::default()),
        }
    }
}

/// The transaction that writes a service's options, if no service has come or changed its options since a revision.
/// So the host names and ports that were free then still are.
pub(crate) fn write_options(
    deployment: &Deployment,
    kind: ServiceKind,
    options: &ServiceOptions,
    checked_at: Revision,
) -> TxnRequest {
    let older = |prefix: &'static str, target: fn(i64) -> CompareTarget| {
        let RangeRequest { key, range_end, .. } = RangeRequest::prefix(prefix);
        let target = target(checked_at.next().get().cast_signed());
        Compare { result: CompareResult::Less, target, key, range_end }
    };
    let profile = Profile { kind, hosts: options.hosts.clone() };
    let profile_key = format!("{PROFILES}{}", deployment.name);
    TxnRequest {
        compare: vec![
            older(ENTRIES, CompareTarget::CreateRevision),
            older(PROFILES, CompareTarget::ModRevision),
        ],
        success: vec![
            Operation::Put(PutRequest::new(profile_key, tagged::encode(&profile))),
            Operation::Put(PutRequest::new(options_key(deployment), tagged::encode(options))),
        ],
        failure: Vec::new(),
    }
}

/// The condition that a service was not removed.
pub(crate) fn is_deployed(service: &str) -> Compare {
    Compare::new(entry_key(service), CompareResult::Greater, CompareTarget::CreateRevision(0))
}

/// What a process with these options is started with.
pub(crate) fn launch(service: &str, options: &ServiceOptions) -> Launch {
    let mut arguments = vec![service.to_owned()];
    arguments.extend_from_slice(&options.arguments);
    let mut environment = options.variables.clone();
    for (name, secret) in &options.secrets {
        environment.insert(name.clone(), secret.expose().to_owned());
    }
    Launch { arguments, environment: environment.into_iter().collect(), is_fresh: options.is_fresh }
}
