//! Whose rights services run with.

use onefold_admin::{ListServiceOwners, ServiceOwner, TakeOverService};
use onefold_transport::RemoteCode;

use crate::{Client, ClientError};

impl Client {
    /// The owner of each service. Empty if the cluster is plain, or the node runs a release without owners.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn service_owners(&self) -> Result<Vec<ServiceOwner>, ClientError> {
        match self.ask::<ListServiceOwners>(&()).await {
            Err(ClientError::Call(error))
                if error.remote_code() == Some(RemoteCode::Unsupported) =>
            {
                Ok(Vec::new())
            }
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
}
