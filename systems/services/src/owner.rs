//! Whose rights a service has: those of the user who supplied the module that it runs.
//!
//! ```text
//! services/owner/<name>/<token>            who deployed it; written together with its entry
//! services/owner/<name>/<token>/<module>   who upgraded it to this module, or took it over with this module
//! ```
//!
//! An owner is recorded for a module before that can run. So no failure or race in an upgrade, and no return to
//! an older snapshot, lets one user's code run with another user's rights.

use onefold_authz::{Action, Agent, Denial, Request, Resource};
use onefold_pair::ModuleId;

use crate::context::Context;
use crate::store::Deployment;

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
        if let Some(principal) = &context.store.owner(deployment, *module).await? {
            let agent = Agent::Service(&deployment.name);
            authorizer.authorize(Request { principal, agent, action, resource }).await?;
        }
    }
    Ok(())
}
