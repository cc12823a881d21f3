//! Deploying and running services.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use bytes::Bytes;
use onefold_admin::{
    Compilation, DeployRequest, DeployService, DeployServiceWith, FileSet, FileSetId, FilesRequest,
    GetCompilation, GetServiceLog, GetServiceOptions, ListServiceDetails, ListServices,
    ModulePiece, MoveService, NewService, OptionChange, OptionsSummary, ReadServiceFiles,
    RemoveService, RestartService, ServiceChange, ServiceDetails, ServiceInfo, ServiceLine,
    SetServiceOptions, UpgradeService, UpgradeServiceWith, UploadId, UploadModule,
};
use onefold_transport::{Method, RemoteCode};
use onefold_types::tagged::{self, Tagged};
use ring::digest::{SHA256, digest};

use crate::{Client, ClientError, decoded};

/// How long a module may take to be compiled and to run. The connection to a node that dies meanwhile ends
/// within seconds, and the next node is asked.
const DEPLOY_TIMEOUT: Duration = Duration::from_secs(3600);

/// How long a service may take to move.
const MOVE_TIMEOUT: Duration = Duration::from_secs(90);

/// How long a call may take that waits for a long computation of the program, or for its snapshot.
const STEP_TIMEOUT: Duration = Duration::from_secs(660);

/// Largest module that travels with its call: a frame holds it.
const BODY_BYTES_MAX: usize = 19 << 20;

/// Bytes of a larger module in one call, and how long that may take.
const PIECE_BYTES: usize = 2 << 20;
const PIECE_TIMEOUT: Duration = Duration::from_secs(90);

/// How often such a module is sent at most, when the node that has its pieces is lost.
const UPLOADS_MAX: usize = 3;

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
        self.deploy_service_with(new, module, Vec::new()).await
    }

    /// Deploys a service with options, such as its environment and the hosts that it may call.
    ///
    /// # Errors
    /// As [`deploy_service`](Self::deploy_service), and when the module would not heed an option, or the user lacks
    /// the grant for one.
    pub async fn deploy_service_with(
        &self,
        new: NewService,
        module: Bytes,
        options: Vec<OptionChange>,
    ) -> Result<ServiceInfo, ClientError> {
        // Nodes of earlier releases know only this call.
        if options.is_empty() && module.len() <= BODY_BYTES_MAX {
            return self.ask_with::<DeployService>(&new, module, DEPLOY_TIMEOUT).await;
        }
        let service = new.name.clone();
        let mut request = DeployRequest::new(new, options);
        request.upload = upload_for(&module);
        self.ask_with_module::<DeployServiceWith>(
            &Tagged::new(&request),
            &service,
            request.upload,
            module,
        )
        .await
    }

    /// Makes a call with a module: in its body, or uploaded before it.
    async fn ask_with_module<M: Method>(
        &self,
        request: &M::Request,
        service: &str,
        upload: Option<UploadId>,
        module: Bytes,
    ) -> Result<M::Response, ClientError> {
        let Some(upload) = upload else {
            return self.ask_with::<M>(request, module, DEPLOY_TIMEOUT).await;
        };
        let attempt = || async {
            self.upload(service, upload, &module).await?;
            self.ask_with::<M>(request, Bytes::new(), DEPLOY_TIMEOUT).await
        };
        for _ in 1..UPLOADS_MAX {
            match attempt().await {
                Err(error) if error.has_code(RemoteCode::NotFound) => {}
                outcome => return outcome,
            }
        }
        attempt().await
    }

    async fn upload(
        &self,
        service: &str,
        upload: UploadId,
        all: &Bytes,
    ) -> Result<(), ClientError> {
        for offset in (0..all.len()).step_by(PIECE_BYTES) {
            let piece = ModulePiece::new(service.to_owned(), upload, offset as u64);
            let bytes = all.slice(offset..all.len().min(offset + PIECE_BYTES));
            self.ask_with::<UploadModule>(&piece, bytes, PIECE_TIMEOUT).await?;
        }
        Ok(())
    }

    /// Sends the files for a WASI program, each in one part. The option that it returns gives them to the service in a
    /// deployment, an upgrade or a restart that follows within two minutes.
    ///
    /// # Errors
    /// When they are larger than a module may be, or no node answers.
    pub async fn upload_service_files(
        &self,
        service: &str,
        files: &FileSet,
    ) -> Result<OptionChange, ClientError> {
        let encoded = tagged::encode(files);
        let hash = digest(&SHA256, &encoded).as_ref().try_into();
        let id = FileSetId::new(hash.expect("SHA-256 has 32 bytes"));
        self.upload(service, id.upload(), &encoded).await?;
        Ok(OptionChange::Files(id))
    }

    /// Begins a copy of a file or directory among the scratch files of a service.
    pub fn copy_service_files(&self, service: &str, path: &str) -> ServiceFilesCopy<'_> {
        let request = FilesRequest::new(service.to_owned(), path.to_owned(), random_number());
        ServiceFilesCopy { client: self, request }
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
        self.upgrade_service_with(ServiceChange::new(service), module).await
    }

    /// Upgrades a service, and changes its options with that. A WASI program keeps only its scratch files.
    ///
    /// # Errors
    /// As [`upgrade_service`](Self::upgrade_service), and when memory would be lost without
    /// [`ServiceChange::may_lose_memory`].
    pub async fn upgrade_service_with(
        &self,
        mut change: ServiceChange,
        module: Bytes,
    ) -> Result<ServiceInfo, ClientError> {
        change.upload = upload_for(&module);
        let ServiceChange { service, options, may_lose_memory, may_lose_log, upload, .. } = &change;
        if options.is_empty() && !may_lose_memory && !may_lose_log && upload.is_none() {
            return self.ask_with::<UpgradeService>(service, module, DEPLOY_TIMEOUT).await;
        }
        self.ask_with_module::<UpgradeServiceWith>(&Tagged::new(&change), service, *upload, module)
            .await
    }

    /// Starts a WASI program anew with its scratch files, and changes its options with that.
    ///
    /// # Errors
    /// When memory would be lost without [`ServiceChange::may_lose_memory`], the program fails at its start, or no
    /// node answers.
    pub async fn restart_service(&self, change: ServiceChange) -> Result<ServiceInfo, ClientError> {
        self.ask_with::<RestartService>(&Tagged::new(&change), Bytes::new(), DEPLOY_TIMEOUT).await
    }

    /// Changes the options of a service that need no restart. It keeps its memory.
    ///
    /// # Errors
    /// When an option is refused or [needs a restart](OptionChange::needs_restart), or no node answers.
    pub async fn set_service_options(
        &self,
        service: &str,
        options: Vec<OptionChange>,
    ) -> Result<ServiceInfo, ClientError> {
        let mut change = ServiceChange::new(service);
        change.options = options;
        self.ask_with::<SetServiceOptions>(&Tagged::new(&change), Bytes::new(), STEP_TIMEOUT).await
    }

    /// The options of a service, without the values of its secrets.
    ///
    /// # Errors
    /// When there is no such service, the user may not read it, or no node answers.
    pub async fn service_options(&self, service: &str) -> Result<OptionsSummary, ClientError> {
        self.ask_tagged::<GetServiceOptions, _>(&service.to_owned()).await
    }

    /// The kind, the host names and the program of each service, by name. Empty if the node runs a release
    /// without them.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn service_details(&self) -> Result<BTreeMap<String, ServiceDetails>, ClientError> {
        match self.ask_tagged::<ListServiceDetails, _>(&()).await {
            Err(error) if error.has_code(RemoteCode::Unsupported) => Ok(BTreeMap::new()),
            answer => Ok(answer?.services),
        }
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

/// A new name for the upload of a module that needs one.
fn upload_for(module: &[u8]) -> Option<UploadId> {
    (module.len() > BODY_BYTES_MAX).then(|| UploadId(random_number()))
}

fn random_number() -> u64 {
    RandomState::new().hash_one(())
}

/// Scratch files as they were at one moment: when the first page was asked for.
pub struct ServiceFilesCopy<'a> {
    client: &'a Client,
    request: FilesRequest,
}

impl ServiceFilesCopy<'_> {
    /// The next page, with paths from the one that is copied. Nothing at the end.
    ///
    /// # Errors
    /// When there is no such path, the service has got another primary since the first page, or no node answers.
    pub async fn next_page(&mut self) -> Result<Option<FileSet>, ClientError> {
        let asking =
            self.client.ask_with::<ReadServiceFiles>(&self.request, Bytes::new(), STEP_TIMEOUT);
        let page = decoded::<ReadServiceFiles, _>(&asking.await?)?;
        self.request.page += 1;
        Ok((!page.entries.is_empty()).then_some(page))
    }
}
