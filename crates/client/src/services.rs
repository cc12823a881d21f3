//! Deploying and running services.

use std::time::Duration;

use bytes::Bytes;
use onefold_admin::{
    Compilation, DeployService, GetCompilation, GetServiceLog, ListServices, MoveService,
    NewService, RemoveService, ServiceInfo, ServiceLine, UpgradeService,
};

use crate::{Client, ClientError};

/// How long a module may take to be compiled and to run. The connection to a node that dies meanwhile ends
/// within seconds, and the next node is asked.
const DEPLOY_TIMEOUT: Duration = Duration::from_secs(3600);

/// How long a service may take to move.
const MOVE_TIMEOUT: Duration = Duration::from_secs(90);

impl Client {
    /// Deploys a service; its module is WebAssembly. Answers once it runs.
    ///
    /// # Errors
    /// When the module is refused, the name or the port is taken, or no node answers.
    pub async fn deploy_service(
        &self,
        new: NewService,
        module: Bytes,
    ) -> Result<ServiceInfo, ClientError> {
        self.ask_with::<DeployService>(&new, module, DEPLOY_TIMEOUT).await
    }

    /// Who compiles the module of a service that is being deployed or upgraded, if anybody does.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn service_compilation(
        &self,
        service: &str,
    ) -> Result<Option<Compilation>, ClientError> {
        self.ask::<GetCompilation>(&service.to_owned()).await
    }

    /// The services, by name.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn services(&self) -> Result<Vec<ServiceInfo>, ClientError> {
        self.ask::<ListServices>(&()).await
    }

    /// The last lines that a service wrote into its log.
    ///
    /// # Errors
    /// When there is no such service, or nobody who runs it answers.
    pub async fn service_log(&self, service: &str) -> Result<Vec<ServiceLine>, ClientError> {
        self.ask::<GetServiceLog>(&service.to_owned()).await
    }

    /// Has another module take over a service's state. The old one goes on if the new one cannot.
    ///
    /// # Errors
    /// When it cannot, with the reason, or no node answers.
    pub async fn upgrade_service(
        &self,
        service: &str,
        module: Bytes,
    ) -> Result<ServiceInfo, ClientError> {
        self.ask_with::<UpgradeService>(&service.to_owned(), module, DEPLOY_TIMEOUT).await
    }

    /// Lets a service's backup lead, without losing a request.
    ///
    /// # Errors
    /// When it has none, or no node answers.
    pub async fn move_service(&self, service: &str) -> Result<ServiceInfo, ClientError> {
        self.ask_with::<MoveService>(&service.to_owned(), Bytes::new(), MOVE_TIMEOUT).await
    }

    /// Removes a service with its state.
    ///
    /// # Errors
    /// When there is none of that name, or no node answers.
    pub async fn remove_service(&self, service: &str) -> Result<(), ClientError> {
        self.ask::<RemoveService>(&service.to_owned()).await
    }
}
