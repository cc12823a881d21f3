//! Calls about services. Whoever supplies a module becomes its owner.

use onefold_admin::{
    DeployRequest, DeployService, DeployServiceWith, GetCompilation, GetServiceLog,
    GetServiceOptions, ListServiceDetails, ListServiceOwners, ListServices, MoveService,
    NetworkGrant, OptionChange, ReadServiceFiles, RemoveService, RestartService, ServiceChange,
    SetServiceOptions, TakeOverService, UpgradeService, UpgradeServiceWith, UploadModule,
};
use onefold_authz::{Action, Resource};
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_services::ServicesNode;
use onefold_transport::{EncodedAnswer, Method, PendingCall, RemoteCode, RemoteError};
use onefold_types::Feature;
use onefold_types::tagged::{Record, Tagged};

use super::{Answer, UserCall};
use crate::{AccessControl, invalid, network, to_remote};

/// What a program can read unchecked while nodes of earlier releases may run it, and so whoever supplies one must
/// be able to.
pub(crate) async fn reads_of_a_module(control: &AccessControl) -> Vec<Resource<'static>> {
    if control.cluster.has_feature(Feature::ServiceOptions).await {
        return Vec::new();
    }
    vec![Resource::Keyspace(DEFAULT_NAME), Resource::AllBuckets]
}

fn decode<T: Record>(value: &Tagged<T>) -> Result<T, RemoteError> {
    value.decode().or_else(|error| invalid(error.to_string()))
}

impl UserCall<'_> {
    pub(super) async fn on_service(&self, call: PendingCall) -> Answer {
        let name = match call.method {
            ListServices::ID | ListServiceOwners::ID | ListServiceDetails::ID => {
                return self.list_services(call).await;
            }
            DeployService::ID | DeployServiceWith::ID => return self.deploy(call).await,
            UpgradeService::ID | UpgradeServiceWith::ID => return self.upgrade(call).await,
            RestartService::ID => return self.restart(call).await,
            SetServiceOptions::ID => {
                let change = decode(&call.request::<SetServiceOptions>()?)?;
                let services = self.admit(&change.service, &change.options).await?;
                let info = services.set_options(change, Some(&self.owner())).await?;
                return EncodedAnswer::new::<SetServiceOptions>(&info);
            }
            UploadModule::ID => {
                let piece = call.request::<UploadModule>()?;
                let services = self.admit(&piece.service, &[]).await?;
                services.upload(piece, &call.body, Some(&self.user.name))?;
                return EncodedAnswer::new::<UploadModule>(&());
            }
            TakeOverService::ID => {
                let name = call.request::<TakeOverService>()?;
                self.admit(&name, &[]).await?.take_over(&self.owner(), &name).await?;
                return EncodedAnswer::new::<TakeOverService>(&());
            }
            GetCompilation::ID => call.request::<GetCompilation>()?,
            GetServiceLog::ID => call.request::<GetServiceLog>()?,
            GetServiceOptions::ID => call.request::<GetServiceOptions>()?,
            ReadServiceFiles::ID => call.request::<ReadServiceFiles>()?.service,
            MoveService::ID => {
                self.require_on(Resource::Service(&call.request::<MoveService>()?))?;
                return call
                    .run_and_amend::<MoveService>(|info, _| self.withhold_problem(info))
                    .await;
            }
            RemoveService::ID => call.request::<RemoveService>()?,
            _ => return self.on_everything(call).await,
        };
        self.require_on(Resource::Service(&name))?;
        call.run().await
    }

    fn reads_log(&self, service: &str) -> bool {
        self.require(onefold_authz::Action::Read, Resource::Service(service)).is_ok()
    }

    /// A failure quotes the last line of the service's log.
    fn withhold_problem(&self, info: &mut onefold_admin::ServiceInfo) {
        if !self.reads_log(&info.name) {
            onefold_services::withhold_problem(info);
        }
    }

    async fn list_services(&self, call: PendingCall) -> Answer {
        let sees = |name: &str| self.sees(Resource::Service(name));
        match call.method {
            ListServices::ID => {
                let filtered = call.run_and_amend::<ListServices>(|all, _| {
                    all.retain(|info| sees(&info.name));
                    for info in all {
                        self.withhold_problem(info);
                    }
                });
                filtered.await
            }
            ListServiceOwners::ID => {
                call.run_and_amend::<ListServiceOwners>(|all, _| {
                    all.retain(|owner| sees(&owner.service))
                })
                .await
            }
            _ => {
                let mut all = decode(&call.run().await?.response::<ListServiceDetails>()?)?;
                all.services.retain(|name, _| sees(name));
                for (_, details) in
                    all.services.iter_mut().filter(|(name, _)| !self.reads_log(name))
                {
                    onefold_services::withhold_failure(details);
                }
                EncodedAnswer::new::<ListServiceDetails>(&Tagged::new(&all))
            }
        }
    }

    async fn deploy(&self, call: PendingCall) -> Answer {
        let request = if call.method == DeployService::ID {
            DeployRequest::new(call.request::<DeployService>()?, Vec::new())
        } else {
            decode(&call.request::<DeployServiceWith>()?)?
        };
        let services = self.admit(&request.service.name, &request.options).await?;
        self.require_reads_of_a_module().await?;
        let info = services.deploy(request, call.body, Some(&self.owner())).await?;
        EncodedAnswer::new::<DeployService>(&info)
    }

    async fn upgrade(&self, call: PendingCall) -> Answer {
        let change = if call.method == UpgradeService::ID {
            ServiceChange::new(&call.request::<UpgradeService>()?)
        } else {
            decode(&call.request::<UpgradeServiceWith>()?)?
        };
        let services = self.admit(&change.service, &change.options).await?;
        self.require_reads_of_a_module().await?;
        let info = services.upgrade(change, call.body, Some(&self.owner())).await?;
        EncodedAnswer::new::<UpgradeService>(&info)
    }

    async fn restart(&self, call: PendingCall) -> Answer {
        let change = decode(&call.request::<RestartService>()?)?;
        let services = self.admit(&change.service, &change.options).await?;
        // The arguments of an interpreter are code, which would call with the owner's rights.
        if change.options.iter().any(OptionChange::needs_restart) {
            for destination in services.options(&change.service).await?.allowed {
                self.require_grant(&NetworkGrant::Call(destination))?;
            }
        }
        EncodedAnswer::new::<RestartService>(&services.restart(change, Some(&self.owner())).await?)
    }

    /// Requires the declared action on a service and the grants for some options. Returns who carries the call out.
    async fn admit(
        &self,
        service: &str,
        options: &[OptionChange],
    ) -> Result<&ServicesNode, RemoteError> {
        self.require_on(Resource::Service(service))?;
        for grant in options.iter().filter_map(OptionChange::needed_grant) {
            self.require_grant(&grant)?;
        }
        let Some(services) = &self.control.services else {
            return Err(RemoteError::new(RemoteCode::Unsupported, "this node runs no services"));
        };
        services.await_catalog().await?;
        Ok(services)
    }

    fn require_grant(&self, needed: &NetworkGrant) -> Result<(), RemoteError> {
        let latest = &self.control.security.directory;
        latest
            .with(|directory| network::require(directory, self.user, needed))
            .map(drop)
            .map_err(to_remote)
    }

    async fn require_reads_of_a_module(&self) -> Result<(), RemoteError> {
        for resource in reads_of_a_module(self.control).await {
            self.require(Action::Read, resource)?;
        }
        Ok(())
    }
}
