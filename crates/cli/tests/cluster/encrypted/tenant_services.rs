//! Services with options, deployed by users who have rights only on their own names.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc;

use super::owners::{add_user, one_node};
use super::{Site, has};
use crate::services::COUNTER;

const TARGET: &str = "wasm32-wasip2";
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const ANN: &str = "onefold --login ann service";
const BOB: &str = "onefold --login bob service";
const CURL: &str = "/usr/bin/curl -sS --noproxy '*' --max-time 60 --cacert n1/tls/ca.pem";

fn can_build_and_ask() -> bool {
    has(&["curl"]) && onefold_untested::rust_target(TARGET)
}

/// Adds Ann and Bob, and returns a port for their services.
fn add_tenants(site: &Site) -> u16 {
    for name in ["ann", "bob"] {
        add_user(site, name, "member");
        site.must(&format!("onefold user grant {name} 'own:service/{name}-*'"));
    }
    site.base_port + 50
}

/// The command that asks the service at that port, through node 1.
fn get(site: &Site, path: &str) -> String {
    format!("{CURL} https://127.0.0.1:{}{path}", site.base_port + 51)
}

fn build_server(site: &Site) {
    site.must(&format!(
        "rustc --edition 2024 --target {TARGET} -C opt-level=s -C lto -C strip=symbols \
         {ROOT}/crates/cli/tests/cluster/modules/settings.rs"
    ));
}

/// A host that answers `mock`. Returns its port, and the heads of its requests.
fn mock() -> (u16, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("it is bound").port();
    let (sender, heads) = mpsc::channel();
    std::thread::spawn(move || {
        for mut connection in listener.incoming().flatten() {
            let lines = BufReader::new(&connection).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            drop(sender.send(head.join("\n")));
            drop(connection.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nmock"));
        }
    });
    (port, heads)
}

#[test]
fn tenants_share_a_port_by_host_names_and_see_nothing_of_each_other() {
    if !has(&["curl"]) {
        return;
    }
    let site = one_node("--tls --tls-name '*.apps.test'");
    let port = add_tenants(&site);
    let deploy = format!("deploy {COUNTER} --port {port} --name");
    let ask = |host: &str| {
        let authority = format!("{host}.apps.test:{}", port + 1);
        format!("{CURL} --fail --resolve {authority}:127.0.0.1 https://{authority}/")
    };
    site.refuses(&format!("{ANN} {deploy} ann-a --host a.apps.test"), "serve:a.apps.test");
    site.must("onefold group add apps ann bob; onefold group grant apps 'serve:*.apps.test'");
    site.must("onefold --login ann user can ann serve a.apps.test | grep 'of the group apps'");
    site.refuses(&format!("{ANN} {deploy} ann-a --env A=1"), "has no environment");
    site.must(&format!("{ANN} {deploy} ann-a --host A.apps.test >said; grep 'own interface' said"));
    site.refuses(&format!("{BOB} {deploy} bob-b --host a.apps.test"), "that of another service");
    site.refuses(&format!("{BOB} {deploy} bob-b"), "that of another service");
    assert!(
        !site.must(&format!("{BOB} {deploy} bob-b --host b.apps.test")).contains("certificate")
    );
    assert_eq!(["a", "a", "b"].map(|host| site.must(&ask(host))), ["1\n", "2\n", "1\n"]);

    assert!(!site.must(&format!("{BOB} list --output json")).contains("ann-a"));
    for command in ["logs ann-a", "restart ann-a", "set ann-a --remove-host a.apps.test"] {
        site.refuses(&format!("{BOB} {command}"), "lacks the grant");
    }
    site.refuses(&format!("{BOB} set bob-b --remove-host b.apps.test"), "give each service");

    site.must(&format!("{ANN} set ann-a --host c.apps.test --remove-host a.apps.test"));
    site.must(&format!("{BOB} remove bob-b"));
    assert_eq!(site.must(&ask("c")), "3\n");
    site.refuses(&ask("a"), "error: 4");
    site.must("onefold service set ann-a --host other.test | grep 'certificate of node 1 lacks'");
}

#[test]
fn a_module_that_is_larger_than_a_frame_is_deployed() {
    let site = one_node("--tls");
    let port = add_tenants(&site);
    site.must(&format!("(cat {COUNTER}; head -c 21M /dev/zero | tr '\\0' ' ') >large.wat; truncate -s 129M huge.wasm"));
    site.refuses(&format!("{BOB} deploy large.wat --name ann-a --port {port}"), "lacks the grant");
    site.refuses(&format!("{ANN} deploy huge.wasm --name ann-a --port {port}"), "may have 128");
    site.must(&format!(
        "{ANN} deploy large.wat --name ann-a --port {port} --output json | grep $(sha256sum large.wat | cut -c-64)"
    ));
}

#[test]
#[ignore = "slow"]
fn a_program_gets_its_options_shows_no_secret_and_loses_memory_only_with_consent() {
    if !can_build_and_ask() {
        return;
    }
    let site = one_node("--tls");
    let port = add_tenants(&site);
    build_server(&site);
    site.must(r#"printf '\xef\xbb\xbfA=file\r\nB="two words"\r\n' >.env"#);
    let deploy = format!(
        "KEY=sesame {ANN} deploy settings.wasm --name ann-a --port {port} --env-file .env --env A=007 --secret KEY"
    );
    let answer = || site.must(&get(&site, "/"));
    site.refuses(&format!("{deploy} --fresh"), "cannot be run with --fresh");
    site.refuses(&format!("{deploy} -- fail"), "KEY=***");
    site.must(&format!("{deploy} -- -v | grep 'a WASI program with main'"));
    assert_eq!(answer(), "ann-a -v | A=007;B=two words;KEY=sesame; | start 1, request 1");

    site.refuses(&format!("{ANN} upgrade ann-a settings.wasm"), "add --lose-memory");
    site.refuses(&format!("{ANN} restart ann-a"), "add --lose-memory");
    site.refuses(&format!("{ANN} upgrade ann-a {COUNTER} --lose-memory"), "takes no arguments");
    site.refuses("onefold service restart ann-a --lose-memory --host a.test -- fail", "goes on");
    assert_eq!(answer(), "ann-a -v | A=007;B=two words;KEY=sesame; | start 1, request 2");
    site.must(&format!("{ANN} upgrade ann-a settings.wasm --lose-memory --unset B"));
    assert_eq!(answer(), "ann-a -v | A=007;KEY=sesame; | start 2, request 1");

    site.refuses(&get(&site, "/exit"), "curl");
    site.refuses(&format!("{ANN} status ann-a"), "its program has failed");
    add_user(&site, "olga", "operator");
    site.refuses(
        "onefold --login olga service status ann-a",
        "its program has failed: see its log",
    );
    site.must("onefold doctor --bundle bundle.tar.gz");
    site.refuses("onefold doctor", "the program of service ann-a has failed");
    site.must(&format!("{CURL} https://$HTTP1/metrics | grep '^onefold_service_failed.* 1$'"));
    site.must(&format!("{ANN} restart ann-a --no-arguments"));
    assert_eq!(answer(), "ann-a | A=007;KEY=sesame; | start 3, request 1");

    site.must(&format!("KEY=barley {ANN} restart ann-a --lose-memory --secret KEY"));
    site.until("grep 'secret KEY' n1/audit/changes.jsonl");
    let shown = site.must(&format!(
        "{ANN} status ann-a --output json; {ANN} logs ann-a; cat n1.log n1/audit/*; tar xzOf bundle.tar.gz"
    ));
    assert!(!shown.contains("sesame") && !shown.contains("barley"), "{shown}");

    site.must(&format!("{ANN} upgrade ann-a {COUNTER} --lose-memory --unset A --unset KEY"));
    site.refuses(&format!("{ANN} upgrade ann-a settings.wasm"), "loses all its state");
    assert_eq!(answer(), "1\n");
    site.must(&format!("{ANN} upgrade ann-a settings.wasm --lose-memory --env C=3"));
    assert_eq!(answer(), "ann-a | C=3; | start 1, request 1");
}

#[test]
#[ignore = "slow"]
fn options_and_grants_come_back_from_a_backup_and_at_a_standby() {
    if !can_build_and_ask() {
        return;
    }
    let mut first = one_node("--tls");
    let port = add_tenants(&first);
    build_server(&first);
    first.must(&format!(
        "onefold user grant ann call:https://a.test
         KEY=sesame {ANN} deploy settings.wasm --name ann-a --port {port} --mode durable --secret KEY \
           --allow https://a.test --secret-header 'https://a.test X-Key=KEY' -- -v
         onefold backup create backups"
    ));
    add_user(&first, "link", "admin");
    let standby = one_node("--tls");
    standby.must(&format!("onefold standby follow --from-login {}", first.path("link").display()));
    standby.until("onefold standby status | grep 'has all until'");
    first.kill(1);

    let restore = format!("onefold backup restore {}", first.path("backups").display());
    for (site, command) in
        [(standby, "onefold standby promote --force"), (one_node("--tls"), &*restore)]
    {
        site.must(command);
        site.until("onefold service status ann-a | grep 'secret headers: https://a.test x-key'");
        site.must("onefold user list | grep call:https://a.test");
        site.must("onefold service restart ann-a --lose-memory");
        site.until(&format!("{} | grep -F 'ann-a -v | KEY=sesame; | start 2'", get(&first, "/")));
    }
}

#[test]
#[ignore = "slow"]
fn a_call_needs_the_allow_list_and_the_owners_present_grants() {
    if !can_build_and_ask() {
        return;
    }
    let site = Site::of_three("");
    let port = add_tenants(&site);
    let built = env!("CARGO_TARGET_TMPDIR");
    site.must(&format!(
        "cargo build --release --locked --target {TARGET} --target-dir {built}/examples \
           --manifest-path {ROOT}/examples/services/rust/handler/Cargo.toml
         {ANN} deploy {built}/examples/{TARGET}/release/handler.wasm --name ann-a --port {port} | grep wasi:http"
    ));
    let (mock_port, heads) = mock();
    let name = format!("localhost:{mock_port}");
    let address = format!("127.0.0.1:{mock_port}");
    let fetch = |target: &str| site.must(&get(&site, &format!("/fetch/{target}/x")));
    let is_refused = |target: &str, error: &str, line: &str| {
        let answer = fetch(target);
        assert!(answer.contains(error), "{answer}");
        site.must(&format!("{ANN} logs ann-a | grep 'a call to http://{target} failed: .*{line}'"));
        assert_eq!(heads.try_recv().ok(), None);
    };
    assert_eq!(site.must(&get(&site, "/count")), "1\n");

    is_refused(&name, "HttpRequestDenied", "not on the allow-list");
    site.refuses(&format!("{ANN} set ann-a --allow http://{name}"), "lacks the grant call:");
    site.must(&format!(
        "onefold user grant ann 'call:http://*:*'; {ANN} set ann-a --allow http://{name}"
    ));
    is_refused(&name, "DestinationIpProhibited", "is loopback");
    site.refuses(&format!("{ANN} set ann-a --allow http://{address}"), "lacks the grant call:");
    site.must(&format!(
        "onefold user grant ann call:http://{address}; {ANN} set ann-a --allow http://{address}"
    ));

    for secret in ["first", "second"] {
        site.must(&format!(
            "echo {secret} >key; {ANN} set ann-a --secret-header 'http://{name} X-Key=@key'"
        ));
        assert_eq!(fetch(&name), "mock");
        assert!(heads.try_recv().expect("it was asked").contains(&format!("x-key: {secret}")));
        site.until(&format!("{ANN} move ann-a"));
    }
    assert_eq!(fetch(&address), "mock");
    assert!(!heads.try_recv().expect("it was asked").contains("x-key"));

    site.must(&format!("onefold user revoke ann call:http://{address}"));
    is_refused(&address, "HttpRequestDenied", "ann lacks the grant");
    site.until("cat n?/audit/refusals.jsonl | grep service.call");

    let own = format!("127.0.0.1:{}", port + 3);
    site.must(&format!(
        "onefold user grant ann call:http://{own}; {ANN} set ann-a --allow http://{own}"
    ));
    is_refused(&own, "LoopDetected", "that is this service");
    assert_eq!(site.must(&get(&site, "/count")), "2\n");
}
