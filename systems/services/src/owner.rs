//! Whose rights a service has: those of the user who supplied the module that it runs.
//!
//! ```text
//! services/owner/<name>/<token>            who deployed it; written together with its entry
//! services/owner/<name>/<token>/<module>   who upgraded it to this module, or took it over with this module
//! ```
//!
//! An owner is recorded for a module before that can run. So no failure or race in an upgrade, and no return to
//! an older snapshot, lets one user's code run with another user's rights.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_admin::{NewService, ServiceInfo};
use onefold_authz::{Action, Agent, Denial, Principal, Request, Resource};
use onefold_kv::{
    DeleteRangeRequest, KvError, Operation, OperationResponse, PutRequest, RangeRequest, TxnRequest,
};
use onefold_pair::ModuleId;
use onefold_transport::RemoteError;

use crate::admin::unanswered;
use crate::context::Context;
use crate::node::ServicesNode;
use crate::store::{Deployment, entry_key};

const OWNERS: &str = "services/owner/";

fn deployer_key(Deployment { name, token, .. }: &Deployment) -> String {
    format!("{OWNERS}{name}/{token:016x}")
}

fn module_key(deployment: &Deployment, module: ModuleId) -> String {
    format!("{}/{module}", deployer_key(deployment))
}

/// The write that records who deploys a service.
pub(crate) fn put_deployer(deployment: &Deployment, owner: &Principal) -> Operation {
    Operation::Put(PutRequest::new(deployer_key(deployment), owner.to_json()))
}

/// The deletion of all owners that a service has had.
pub(crate) fn delete_all(service: &str) -> Operation {
    Operation::DeleteRange(DeleteRangeRequest::prefix(format!("{OWNERS}{service}/")))
}

/// Records whose rights a service has while it runs this module.
pub(crate) async fn record(
    context: &Context,
    deployment: &Deployment,
    module: ModuleId,
    owner: Option<&Principal>,
) -> Result<(), RemoteError> {
    let Some(owner) = owner else { return Ok(()) };
    let put = PutRequest::new(module_key(deployment, module), owner.to_json());
    context.store.kv().put(put).await.map(drop).map_err(unanswered)
}

/// Allows an action if the owner of each of these modules may do it. A service that an earlier release deployed,
/// or that was deployed while the cluster was plain, has no owner and may do everything.
pub(crate) async fn authorize(
    context: &Context,
    deployment: &Deployment,
    modules: &[ModuleId],
    action: Action,
    resource: Resource<'_>,
) -> Result<(), Denial> {
    let Some(authorizer) = &context.authorizer else { return Ok(()) };
    assert!(!modules.is_empty(), "some module wants the action");
    for module in modules {
        if let Some(principal) = &read(context, deployment, *module).await? {
            let agent = Agent::Service(&deployment.name);
            authorizer.authorize(Request { principal, agent, action, resource }).await?;
        }
    }
    Ok(())
}

/// One linearizable read: a replica that lags would take a new module for the former owner's.
async fn read(
    context: &Context,
    deployment: &Deployment,
    module: ModuleId,
) -> Result<Option<Principal>, Denial> {
    let keys =
        [module_key(deployment, module), deployer_key(deployment), entry_key(&deployment.name)];
    let success = keys.map(|key| Operation::Range(RangeRequest::key(key))).into();
    let answer = context.store.kv().txn(TxnRequest { success, ..TxnRequest::default() }).await;
    let answer = answer.map_err(|error| Denial::Unavailable(error.to_string()))?;
    let mut values = answer.responses.into_iter().map(|response| match response {
        OperationResponse::Range(mut range) => range.kvs.pop().map(|found| found.value),
        _ => None,
    });
    let [of_module, deployer, entry] = [(); 3].map(|()| values.next().flatten());
    // A replica runs on for a moment after its records were removed, which must not pass for having no owner.
    let entry = entry.and_then(|value| crate::store::decode::<Deployment>(&value));
    if entry.is_none_or(|entry| entry.token != deployment.token) {
        return Err(Denial::Unavailable("the service is not deployed here any more".to_owned()));
    }
    of_module.or(deployer).map(|stored| Principal::from_json(&stored)).transpose()
}

/// The calls of an authenticated user, who becomes the service's owner.
impl ServicesNode {
    /// Deploys a service.
    ///
    /// # Errors
    /// As [`DeployService`](onefold_admin::DeployService).
    pub async fn deploy_as(
        &self,
        owner: &Principal,
        new: NewService,
        module: Bytes,
    ) -> Result<ServiceInfo, RemoteError> {
        self.await_catalog().await?;
        self.deploy(new, module, Some(owner)).await
    }

    /// Gives a service another module.
    ///
    /// # Errors
    /// As [`UpgradeService`](onefold_admin::UpgradeService).
    pub async fn upgrade_as(
        &self,
        owner: &Principal,
        service: &str,
        module: Bytes,
    ) -> Result<ServiceInfo, RemoteError> {
        self.await_catalog().await?;
        self.upgrade(service, module, Some(owner)).await
    }

    /// Leaves a service the module that it runs.
    ///
    /// # Errors
    /// When there is no such service, or the cluster does not answer.
    pub async fn take_over(&self, owner: &Principal, service: &str) -> Result<(), RemoteError> {
        self.await_catalog().await?;
        let (known, running) = (self.known(service)?, self.info(service).await?.module);
        record(&self.supervisor.context, &known.deployment, running, Some(owner)).await
    }

    /// Each service with its owner, as this node's replica has them.
    ///
    /// # Errors
    /// When that cannot be read.
    pub async fn owners(&self) -> Result<Vec<(String, Option<Principal>)>, KvError> {
        let (running, services) = (self.list().await, self.supervisor.catalog.get());
        let request = RangeRequest { serializable: true, ..RangeRequest::prefix(OWNERS) };
        let found = self.supervisor.context.store.kv().range(request).await?.kvs;
        let stored: BTreeMap<_, _> = found.iter().map(|it| (&it.key[..], &it.value)).collect();
        let owner = |info: ServiceInfo| {
            let deployment = &services.get(&info.name)?.deployment;
            let keys = [module_key(deployment, info.module), deployer_key(deployment)];
            let value = keys.iter().find_map(|key| stored.get(key.as_bytes()));
            Some((info.name, value.and_then(|it| Principal::from_json(it).ok())))
        };
        Ok(running.into_iter().filter_map(owner).collect())
    }
}
