//! Which method of a node's services answers each call of operators. The calls are declared above that system.

use bytes::Bytes;
use onefold_admin::{
    DeployRequest, DeployService, DeployServiceWith, GetCompilation, GetServiceLog,
    GetServiceOptions, ListServiceDetails, ListServices, MoveService, ReadServiceFiles,
    RemoveService, RestartService, ServiceChange, SetServiceOptions, UpgradeService,
    UpgradeServiceWith, UploadModule,
};
use onefold_services::ServicesNode;
use onefold_transport::{Method, RemoteCode, RemoteError, Router};
use onefold_types::tagged::{Record, Tagged};

pub(crate) fn register(services: &ServicesNode, router: &mut Router) {
    route::<DeployService, _>(services, router, async |node, new, module| {
        node.deploy(DeployRequest::new(new, Vec::new()), module, None).await
    });
    route::<ListServices, _>(services, router, async |node, (), _| Ok(node.list().await));
    route::<GetCompilation, _>(services, router, async |node, name, _| {
        Ok(node.compilation(&name).await)
    });
    route::<GetServiceLog, _>(services, router, async |node, name, _| node.log(&name).await);
    route::<UpgradeService, _>(services, router, async |node, name, module| {
        node.upgrade(ServiceChange::new(&name), module, None).await
    });
    route::<MoveService, _>(services, router, async |node, name, _| node.hand_over(&name).await);
    route::<RemoveService, _>(services, router, async |node, name, _| {
        node.remove_named(&name).await
    });
    route::<UploadModule, _>(services, router, async |node, piece, bytes| {
        node.upload(piece, &bytes, None)
    });
    route::<DeployServiceWith, _>(services, router, async |node, request, body| {
        node.deploy(decode(&request)?, body, None).await
    });
    route::<UpgradeServiceWith, _>(services, router, async |node, change, body| {
        node.upgrade(decode(&change)?, body, None).await
    });
    route::<RestartService, _>(services, router, async |node, change, _| {
        node.restart(decode(&change)?, None).await
    });
    route::<SetServiceOptions, _>(services, router, async |node, change, _| {
        node.set_options(decode(&change)?, None).await
    });
    route::<GetServiceOptions, _>(services, router, async |node, name, _| {
        Ok(Tagged::new(&node.options(&name).await?))
    });
    route::<ReadServiceFiles, _>(services, router, async |node, request, _| {
        node.read_files(request).await
    });
    route::<ListServiceDetails, _>(services, router, async |node, (), _| {
        Ok(Tagged::new(&node.details().await))
    });
}

fn decode<T: Record>(request: &Tagged<T>) -> Result<T, RemoteError> {
    request.decode().map_err(|error| RemoteError::new(RemoteCode::Invalid, error.to_string()))
}

fn route<M: Method, F>(
    services: &ServicesNode,
    router: &mut Router,
    answer: impl Fn(ServicesNode, M::Request, Bytes) -> F + Send + Sync + 'static,
) where
    F: Future<Output = Result<M::Response, RemoteError>> + Send + 'static,
{
    let services = services.clone();
    router.call::<M, _, _>(move |_, request, body| {
        let node = services.clone();
        let answering = answer(node.clone(), request, body);
        async move {
            node.await_catalog().await?;
            Ok((answering.await?, Bytes::new()))
        }
    });
}
