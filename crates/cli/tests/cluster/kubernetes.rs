//! A real kube-apiserver whose resources are spread over keyspaces, as docs/sizing.md describes it.

use crate::encrypted::site::Site;
use crate::local_cluster::free_base_port;

/// `api PATH ARGUMENTS` is curl at the API server.
const API: &str = r#"api() { curl -fsSk -m 60 -H 'Authorization: Bearer token' "https://$HTTP4/$1" "${@:2}"; }
    pods=api/v1/namespaces/default/pods
    pod() { api $pods --json '{"metadata":{"name":"'$1'"},"spec":{"containers":[{"name":"c","image":"none"}]}}'; };"#;

/// The API server, which ends with the test.
struct ApiServer<'a>(&'a Site);

impl Drop for ApiServer<'_> {
    fn drop(&mut self) {
        self.0.must("kill -9 $(<kube.pid) || true");
    }
}

#[test]
#[ignore = "needs kube-apiserver on the PATH; docs/testing.md"]
fn kubernetes_spreads_its_resources_over_keyspaces() {
    let ports = free_base_port();
    let mut setup = String::new();
    let [pods, events, leases] =
        [("pods", 50), ("events", 60), ("leases", 70)].map(|(name, port)| {
            let port = ports + port;
            setup += &format!("onefold kv keyspace create kube-{name} --port {port}\n");
            [1, 2, 3].map(|node| format!("https://127.0.0.1:{}", port + node)).join(";")
        });
    let site = Site::for_clients(&setup);
    let _server = ApiServer(&site);
    site.must(&format!(
        "onefold user add kube | onefold login --login kube; onefold user grant kube write:keyspace/default 'write:keyspace/kube-*'
         openssl genrsa -out accounts.key; echo token,tester,1,system:masters >tokens
         kube-apiserver --etcd-servers https://$ETCD1,https://$ETCD2,https://$ETCD3 \
           --etcd-servers-overrides '/pods#{pods},/events#{events},coordination.k8s.io/leases#{leases}' \
           --etcd-cafile kube.ca.pem --etcd-certfile kube --etcd-keyfile kube --etcd-compaction-interval 2s \
           --cert-dir . --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port ${{HTTP4#*:}} \
           --endpoint-reconciler-type none --token-auth-file tokens --disable-admission-plugins ServiceAccount \
           --service-account-issuer test --service-account-{{,signing-}}key-file=accounts.key >kube.log 2>&1 &
         echo $! >kube.pid"
    ));
    site.until(&format!("{API} api readyz; api api/v1/namespaces/default"));
    site.must(&format!(
        r#"{API} pod a >first
           api api/v1/namespaces/default/events --json '{{"metadata":{{"name":"a"}},"involvedObject":{{"namespace":"default"}}}}'
           api apis/coordination.k8s.io/v1/namespaces/default/leases --json '{{"metadata":{{"name":"a"}}}}'
           api api/v1/namespaces/default/configmaps --json '{{"metadata":{{"name":"a"}}}}'
           onefold kv get /registry/configmaps/default/a"#
    ));
    for resource in ["pods", "events", "leases"] {
        let (key, kv) = (format!("/registry/{resource}/default/a"), "onefold kv --keyspace kube");
        site.must(&format!("{kv}-{resource} get {key}"));
        site.refuses(&format!("onefold kv get {key}"), "there is no key");
        // The API server compacts each keyspace by its own revisions.
        site.until(&format!("{kv}-{resource} get compact_rev_key"));
    }

    site.must(&format!(
        r#"{API} (api "$pods?watch=1&timeoutSeconds=50" -N >watched || true) >/dev/null 2>&1 &"#
    ));
    site.until(r#"grep '"name":"a"' watched"#);
    site.must(&format!("{API} pod b"));
    site.until(r#"grep '"name":"b"' watched"#);
}
