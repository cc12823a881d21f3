//! The options of services in the system keyspace, as tagged values.
//!
//! ```text
//! services/options/<name>/<token>   all options, with secrets; read when they are needed
//! services/profile/<name>           kind, host names, proxies and the time to compute, which every node's catalog follows
//! ```
//!
//! Both are written in one transaction. A module for Onefold's own interface that never had an option has neither.

use onefold_kv::{Compare, CompareResult, CompareTarget, KvError, RangeRequest, TxnRequest};
use onefold_pair::process::Launch;
use onefold_records::{Consistency, Record};
use onefold_types::service_options::{ServiceKind, ServiceOptions};
use onefold_types::{Revision, tagged};

use crate::store::{Deployment, ENTRIES, OPTIONS, PROFILES, Profile, Store, profile_of};

/// # Errors
/// `Internal`, with the key, for a record that cannot be read.
pub(crate) fn decode_tagged<T: tagged::Record>(key: &[u8], value: &[u8]) -> Result<T, KvError> {
    tagged::decode(value).map_err(|error| {
        let key = String::from_utf8_lossy(key);
        KvError::Internal {
            reason: format!("the cluster's record {key:?} cannot be read: {error}"),
        }
    })
}

fn options_of(Deployment { name, token, .. }: &Deployment) -> Record<ServiceOptions> {
    OPTIONS.within(name).record(format_args!("{token:016x}"))
}

impl Store {
    /// The options of a service, with every change that was acknowledged.
    pub(crate) async fn options(&self, deployment: &Deployment) -> Result<ServiceOptions, KvError> {
        self.read_options(deployment, Consistency::Linearizable).await
    }

    /// The options as the nearest replica has them, which needs no majority.
    pub(crate) async fn recent_options(
        &self,
        deployment: &Deployment,
    ) -> Result<ServiceOptions, KvError> {
        self.read_options(deployment, Consistency::Serializable).await
    }

    async fn read_options(
        &self,
        deployment: &Deployment,
        consistency: Consistency,
    ) -> Result<ServiceOptions, KvError> {
        let request = consistency.of(RangeRequest::key(options_of(deployment).key().to_owned()));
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
    let profile = Profile::of(kind, options);
    TxnRequest {
        compare: vec![
            older(ENTRIES, CompareTarget::CreateRevision),
            older(PROFILES, CompareTarget::ModRevision),
        ],
        success: vec![
            profile_of(&deployment.name).put(&profile),
            options_of(deployment).put(options),
        ],
        failure: Vec::new(),
    }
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
