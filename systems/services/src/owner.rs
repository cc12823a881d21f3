//! Whose rights a service has: those of the user who supplied the module that it runs.
//!
//! ```text
//! services/owner/<name>/<token>            who deployed it; written together with its entry
//! services/owner/<name>/<token>/<module>   who upgraded it to this module, or took it over with this module
//! ```
//!
//! An owner is recorded for a module before that can run. So no failure or race in an upgrade, and no return to
//! an older snapshot, lets one user's code run with another user's rights.

use onefold_authz::{Action, Agent, Denial, Principal, Request, Resource};
use onefold_kv::{Operation, OperationResponse, RangeRequest, TxnRequest};
use onefold_pair::ModuleId;

use crate::context::Context;
use crate::store::{Deployment, decode, deployer_key, entry_key, module_key};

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
    let key = entry_key(&deployment.name);
    let entry = entry.map(|value| decode::<Deployment>(key.as_bytes(), &value)).transpose();
    let entry = entry.map_err(|damaged| Denial::Unavailable(damaged.to_string()))?;
    if entry.is_none_or(|entry| entry.token != deployment.token) {
        return Err(Denial::Unavailable("the service is not deployed here any more".to_owned()));
    }
    of_module.or(deployer).map(|stored| Principal::from_json(&stored)).transpose()
}
