//! Whose rights services run with, and which rights on the network those users have.

use std::collections::BTreeMap;

use onefold_admin::{
    GrantNetwork, Holder, ListNetworkGrants, ListServiceOwners, NetworkGrant, RevokeNetwork,
    ServiceOwner, TakeOverService,
};
use onefold_transport::RemoteCode;

use crate::{Client, ClientError};

impl Client {
    /// The owner of each service. Empty if the cluster is plain, or the node runs a release without owners.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn service_owners(&self) -> Result<Vec<ServiceOwner>, ClientError> {
        match self.ask::<ListServiceOwners>(&()).await {
            Err(error) if error.has_code(RemoteCode::Unsupported) => Ok(Vec::new()),
            answer => answer,
        }
    }

    /// Has a service read and write with the rights of this client's user from now on.
    ///
    /// # Errors
    /// When there is no such service, the user lacks `own` on it, the cluster is plain, or no node answers.
    pub async fn take_over_service(&self, service: &str) -> Result<(), ClientError> {
        self.ask::<TakeOverService>(&service.to_owned()).await
    }

    /// Lets the services of a user, or of a group's members, call hosts or have host names.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn grant_network(
        &self,
        holder: Holder,
        grants: Vec<NetworkGrant>,
    ) -> Result<(), ClientError> {
        self.ask::<GrantNetwork>(&(holder, grants)).await
    }

    /// Takes these very grants away.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn revoke_network(
        &self,
        holder: Holder,
        grants: Vec<NetworkGrant>,
    ) -> Result<(), ClientError> {
        self.ask::<RevokeNetwork>(&(holder, grants)).await
    }

    /// The users and groups that have such grants. Who is no administrator gets its own.
    ///
    /// # Errors
    /// When the cluster refuses it, or no node answers.
    pub async fn network_grants(&self) -> Result<BTreeMap<Holder, Vec<NetworkGrant>>, ClientError> {
        let mut all = BTreeMap::new();
        loop {
            let last = all.keys().next_back().cloned();
            let page = match self.ask::<ListNetworkGrants>(&last).await {
                Err(error) if error.has_code(RemoteCode::Unsupported) => Vec::new(),
                answer => answer?,
            };
            if page.is_empty() {
                return Ok(all);
            }
            all.extend(page);
        }
    }
}
