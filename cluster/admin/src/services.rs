//! Services: programs that survive their machine.

use onefold_transport::methods;
use onefold_types::service::{Compilation, NewService, ServiceInfo, ServiceLine};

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
}
