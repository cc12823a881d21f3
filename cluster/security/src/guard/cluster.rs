//! Calls about nodes, keyspaces, services and access keys.

use onefold_admin::*;
use onefold_console::history::GetHistory;
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_standby::api::GetStandby;
use onefold_tls::Role;
use onefold_transport::{HeldAnswer, HeldCall, Method};

use super::{Outcome, Visit};
use crate::users;

impl Visit<'_> {
    pub(super) async fn cluster(&self, call: HeldCall) -> Outcome {
        match call.method {
            // A node shows its status to everybody at its HTTP port, too.
            GetMembers::ID | GetNodeStatus::ID => {}
            GetClusterStatus::ID | ListNodes::ID | GetUpgrade::ID if self.permit.oversees() => {}
            doctor::GetFacts::ID | doctor::GetHealth::ID if self.permit.oversees() => {}
            GetHistory::ID if self.permit.oversees() => {}
            GetBackupSchedule::ID if self.permit.oversees() => {}
            SetBackupSchedule::ID if self.permit.is_admin() => {
                let plan = call.request::<SetBackupSchedule>()?;
                self.node.cluster.set_backup_schedule(plan, self.principal()).await?;
                return HeldAnswer::new::<SetBackupSchedule>(&());
            }
            GetStandby::ID if self.permit.oversees() => {}
            DrainNode::ID | RemoveNode::ID | ScrubFiles::ID
                if self.permit.role == Role::Operator => {}
            FindKeyspace::ID => {
                self.require(Access::Read, Kind::Keyspace, &call.request::<FindKeyspace>()?)?
            }
            DeleteKeyspace::ID => {
                self.require(Access::Own, Kind::Keyspace, &call.request::<DeleteKeyspace>()?)?
            }
            CreateKeyspace::ID => {
                let new = call.request::<CreateKeyspace>()?;
                self.require(Access::Own, Kind::Keyspace, &new.name)?;
                if new.limits.quota_bytes.is_some() {
                    return self.beyond_role("choosing a quota");
                }
            }
            ListKeyspaces::ID => {
                return call
                    .amending::<ListKeyspaces>(|all, _| {
                        all.retain(|it| self.sees(Kind::Keyspace, &it.name))
                    })
                    .await;
            }
            ListRights::ID if self.permit.number.is_some() => {
                let own = users::list(self.node, call.request::<ListRights>()?, self.permit.number)
                    .await?;
                return HeldAnswer::new::<ListRights>(&own);
            }
            _ => return self.beyond_role(call.name()),
        }
        call.run().await
    }

    pub(super) async fn services(&self, call: HeldCall) -> Outcome {
        let (access, name) = match call.method {
            ListServices::ID => {
                return call
                    .amending::<ListServices>(|all, _| {
                        all.retain(|it| self.sees(Kind::Service, &it.name))
                    })
                    .await;
            }
            ListServiceOwners::ID => {
                return call
                    .amending::<ListServiceOwners>(|all, _| {
                        all.retain(|it| self.sees(Kind::Service, &it.service))
                    })
                    .await;
            }
            MoveService::ID if self.permit.role == Role::Operator => return call.run().await,
            GetCompilation::ID => (Access::Read, call.request::<GetCompilation>()?),
            GetServiceLog::ID => (Access::Read, call.request::<GetServiceLog>()?),
            MoveService::ID => (Access::Write, call.request::<MoveService>()?),
            UpgradeService::ID => (Access::Write, call.request::<UpgradeService>()?),
            DeployService::ID => (Access::Own, call.request::<DeployService>()?.name),
            TakeOverService::ID => (Access::Own, call.request::<TakeOverService>()?),
            RemoveService::ID => (Access::Own, call.request::<RemoveService>()?),
            _ => return self.beyond_role(call.name()),
        };
        self.require(access, Kind::Service, &name)?;
        if matches!(call.method, DeployService::ID | UpgradeService::ID) {
            // What a program can read on a node of an earlier release.
            self.require(Access::Read, Kind::Keyspace, DEFAULT_NAME)?;
            self.require(Access::Read, Kind::Bucket, "*")?;
        }
        let (Some(services), owner) = (&self.node.services, self.principal()) else {
            return call.run().await;
        };
        match call.method {
            DeployService::ID => {
                let new = call.request::<DeployService>()?;
                HeldAnswer::new::<DeployService>(&services.deploy_as(&owner, new, call.body).await?)
            }
            UpgradeService::ID => HeldAnswer::new::<UpgradeService>(
                &services.upgrade_as(&owner, &name, call.body).await?,
            ),
            TakeOverService::ID => {
                services.take_over(&owner, &name).await?;
                HeldAnswer::new::<TakeOverService>(&())
            }
            _ => call.run().await,
        }
    }

    /// Users look after their own.
    pub(super) async fn access_keys(&self, call: HeldCall) -> Outcome {
        let Some(number) = self.permit.number else { return self.beyond_role(call.name()) };
        let users = self.node.keys.of_users().await?;
        let is_own =
            |access_key: &String| users.get(access_key).is_some_and(|user| user.1 == number);
        let (user, new) = match call.method {
            CreateS3Key::ID => (self.permit.name.clone(), call.request::<CreateS3Key>()?),
            CreateUserKey::ID => call.request::<CreateUserKey>()?,
            RemoveS3Key::ID if is_own(&call.request::<RemoveS3Key>()?) => return call.run().await,
            ListS3Keys::ID => {
                return call
                    .amending::<ListS3Keys>(|all, _| all.retain(|it| is_own(&it.access_key)))
                    .await;
            }
            ListS3Accounts::ID => {
                return call
                    .amending::<ListS3Accounts>(|all, _| {
                        all.retain_mut(|it| {
                            it.access_keys.retain(is_own);
                            !it.access_keys.is_empty()
                        })
                    })
                    .await;
            }
            _ => return self.beyond_role(call.name()),
        };
        // A chosen name could be that of somebody else's key.
        if user != self.permit.name || new.access_key.is_some() {
            return self.beyond_role("choosing the name or the user of an access key");
        }
        HeldAnswer::new::<CreateS3Key>(&users::create_key(self.node, &user, new).await?)
    }
}
