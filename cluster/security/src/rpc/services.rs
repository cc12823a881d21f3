//! Calls about services. Whoever supplies a module becomes its owner.

use onefold_admin::{
    DeployService, GetCompilation, GetServiceLog, ListServiceOwners, ListServices, MoveService,
    RemoveService, TakeOverService, UpgradeService,
};
use onefold_authz::{Action, Resource};
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_transport::{EncodedAnswer, Method, PendingCall};

use super::{Answer, UserCall};

/// What a program can read on a node of an earlier release, and so whoever supplies one must be able to.
pub(crate) const READS_OF_A_MODULE: [Resource<'static>; 2] =
    [Resource::Keyspace(DEFAULT_NAME), Resource::AllBuckets];

impl UserCall<'_> {
    pub(super) async fn on_service(&self, call: PendingCall) -> Answer {
        let sees = |name: &str| self.sees(Resource::Service(name));
        let name = match call.method {
            ListServices::ID => {
                return call
                    .run_and_amend::<ListServices>(|all, _| all.retain(|it| sees(&it.name)))
                    .await;
            }
            ListServiceOwners::ID => {
                return call
                    .run_and_amend::<ListServiceOwners>(|all, _| all.retain(|it| sees(&it.service)))
                    .await;
            }
            GetCompilation::ID => call.request::<GetCompilation>()?,
            GetServiceLog::ID => call.request::<GetServiceLog>()?,
            MoveService::ID => call.request::<MoveService>()?,
            UpgradeService::ID => call.request::<UpgradeService>()?,
            DeployService::ID => call.request::<DeployService>()?.name,
            TakeOverService::ID => call.request::<TakeOverService>()?,
            RemoveService::ID => call.request::<RemoveService>()?,
            _ => return self.on_everything(call).await,
        };
        self.require_on(Resource::Service(&name))?;
        if matches!(call.method, DeployService::ID | UpgradeService::ID) {
            for resource in READS_OF_A_MODULE {
                self.require(Action::Read, resource)?;
            }
        }
        let (Some(services), owner) = (&self.control.services, self.owner()) else {
            return call.run().await;
        };
        match call.method {
            DeployService::ID => {
                let new = call.request::<DeployService>()?;
                EncodedAnswer::new::<DeployService>(
                    &services.deploy_as(&owner, new, call.body).await?,
                )
            }
            UpgradeService::ID => EncodedAnswer::new::<UpgradeService>(
                &services.upgrade_as(&owner, &name, call.body).await?,
            ),
            TakeOverService::ID => {
                services.take_over(&owner, &name).await?;
                EncodedAnswer::new::<TakeOverService>(&())
            }
            _ => call.run().await,
        }
    }
}
