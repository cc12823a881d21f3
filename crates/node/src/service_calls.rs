//! Which method of a node's services answers each call of operators. The calls are declared above that system.

use bytes::Bytes;
use onefold_admin::{
    DeployService, GetCompilation, GetServiceLog, ListServices, MoveService, RemoveService,
    UpgradeService,
};
use onefold_services::ServicesNode;
use onefold_transport::{Method, RemoteError, Router};

pub(crate) fn register(services: &ServicesNode, router: &mut Router) {
    route::<DeployService, _>(services, router, async |node, new, module| {
        node.deploy(new, module, None).await
    });
    route::<ListServices, _>(services, router, async |node, (), _| Ok(node.list().await));
    route::<GetCompilation, _>(services, router, async |node, name, _| {
        Ok(node.compilation(&name).await)
    });
    route::<GetServiceLog, _>(services, router, async |node, name, _| node.log(&name).await);
    route::<UpgradeService, _>(services, router, async |node, name, module| {
        node.upgrade(&name, module, None).await
    });
    route::<MoveService, _>(services, router, async |node, name, _| node.hand_over(&name).await);
    route::<RemoveService, _>(services, router, async |node, name, _| {
        node.remove_named(&name).await
    });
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
