//! Services: programs that survive their machine.

use onefold_transport::methods;
use onefold_types::service::{Compilation, NewService, ServiceInfo, ServiceLine};
use onefold_types::service_options::{
    AllServiceDetails, DeployRequest, FileSet, FilesRequest, ModulePiece, OptionsSummary,
    ServiceChange,
};
use onefold_types::tagged::Tagged;

methods! {
    /// Deploys a service, whose module travels in the body; answers once it runs.
    384 pub DeployService "service.deploy" NewService => ServiceInfo, Own on Service;
    /// Lists the services with what the nodes say about them.
    385 pub ListServices "service.list" () => Vec<ServiceInfo>, Monitor on Service;
    /// The last lines that a service wrote into its log.
    386 pub GetServiceLog "service.log" String => Vec<ServiceLine>, Read on Service;
    /// Has another module, which travels in the body, take over a service's state.
    387 pub UpgradeService "service.upgrade" String => ServiceInfo, Write on Service;
    /// Lets a service's backup lead, without losing a request.
    388 pub MoveService "service.move" String => ServiceInfo, Operate on Service;
    /// Removes a service with its state.
    389 pub RemoveService "service.remove" String => (), Delete on Service;
    /// Who compiles a module for a service of this name, which need not exist yet.
    399 pub GetCompilation "service.compilation" String => Option<Compilation>, Read on Service;
    /// A piece, in the body, of a module that is too large for one call.
    740 pub UploadModule "service.upload" ModulePiece => (), Write on Service;
    /// [`DeployService`] with options, or with a module that was uploaded.
    741 pub DeployServiceWith "service.deploy_with" Tagged<DeployRequest> => ServiceInfo, Own on Service;
    /// [`UpgradeService`] with the same.
    742 pub UpgradeServiceWith "service.upgrade_with" Tagged<ServiceChange> => ServiceInfo, Write on Service;
    /// Starts a WASI program anew with its scratch files.
    743 pub RestartService "service.restart" Tagged<ServiceChange> => ServiceInfo, Write on Service;
    /// Changes options that need no restart.
    744 pub SetServiceOptions "service.set" Tagged<ServiceChange> => ServiceInfo, Write on Service;
    /// The options of a service, without the values of its secrets.
    745 pub GetServiceOptions "service.options" String => Tagged<OptionsSummary>, Read on Service;
    /// What is known of the services beside [`ListServices`].
    746 pub ListServiceDetails "service.details" () => Tagged<AllServiceDetails>, Monitor on Service;
    /// A page of a copy of scratch files. They may hold secrets, which whoever may upgrade the service can get anyway.
    754 pub ReadServiceFiles "service.files" FilesRequest => Tagged<FileSet>, Write on Service;
}
