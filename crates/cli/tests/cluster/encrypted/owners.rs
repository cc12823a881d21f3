//! Services, jobs and scheduled backups have the present rights of their owners, and no removed right comes back.

use onefold_client::kv::{Account, Accounts, AuthChange, Password, Permission, PermissionKind};
use onefold_client::mapreduce::{JobDefinition, JobSpec, Program};
use onefold_client::{Client, Login};
use onefold_hypervisor::simulated;

use super::Site;

const COPIER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/copier.wat");

pub(super) fn one_node(flags: &str) -> Site {
    let mut site = Site::new();
    site.start(1, flags);
    site.until("grep 'is ready' n1.log");
    site
}

/// Adds a user, whose login is the file of its name.
pub(super) fn add_user(site: &Site, name: &str, role: &str) {
    site.must(&format!("onefold user add {name} --role {role} | onefold login --login {name}"));
}

fn deploy_copier(site: &Site, flags: &str) {
    let port = site.base_port + 50;
    site.must(&format!(
        "onefold {flags} fs mkdir -p /data; onefold {flags} service deploy {COPIER} --name copier --port {port}"
    ));
}

/// Waits until the service has copied this word from key to key and from file to file.
#[track_caller]
fn copies(site: &Site, word: &str) {
    site.must(&format!(
        "onefold kv put in {word}; echo {word} >word; onefold fs put word /data/in"
    ));
    site.until(&format!(
        "onefold kv get out | grep {word}; onefold fs cat /data/out | grep {word}"
    ));
}

/// Waits until further attempts to write the key were refused under this name, and finds the key unchanged.
#[track_caller]
fn is_refused(site: &Site, user: &str, reason: &str) {
    let count = format!(
        r#"cat n?/audit/refusals.jsonl | grep service.write | grep '"key":"out"' | grep '"user":"{user}"' | grep -c '{reason}' || true"#
    );
    let more = || {
        let before = site.must(&count);
        site.until(&format!("[ $({count}) -gt $(({} + 1)) ]", before.trim()));
    };
    more();
    site.must("onefold kv put out untouched");
    more();
    site.must("onefold kv get out | grep untouched");
}

/// Makes calls of the Rust client with this login.
fn with_client(site: &Site, login: &str, calls: impl AsyncFnOnce(Client)) {
    let login = Login::read(format!("{}/{login}", site.must("pwd").trim())).expect("a login");
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let client = Client::new(login.addresses.clone()).expect("the login names a node");
        calls(client.with_login(&login).expect("the login is valid")).await;
    });
}

fn change_etcd_users(site: &Site, changes: impl IntoIterator<Item = AuthChange>) {
    with_client(site, "n1/tls/admin.pem", async |client| {
        for change in changes {
            client.kv().auth().change(change).await.expect("root may");
        }
    });
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_service_has_the_present_rights_of_who_supplied_its_module() {
    let site = Site::of_three("");
    add_user(&site, "ann", "member");
    site.must("onefold user grant ann own:service/copier write:keyspace/default 'read:bucket/*' own:bucket/data");
    deploy_copier(&site, "--login ann");
    copies(&site, "first");
    site.must("onefold service status copier | grep 'rights of ann'");

    // Policies bind its reads and its orders.
    site.must(
        r#"echo '{"Statement":[{"Effect":"Deny","Action":"s3:GetObject","Resource":"arn:aws:s3:::data/in"}]}' >policy
           onefold user policy ann policy"#,
    );
    site.until("onefold fs cat /data/out | grep 'permission denied: ann may not do s3:GetObject'");
    site.must("onefold user revoke ann own:bucket/data");
    site.until("onefold service logs copier | grep 'not carried out.*s3:PutObject'");

    site.must("onefold user revoke ann write:keyspace/default");
    is_refused(&site, "ann", "lacks the grant write:keyspace/default");
    site.until("onefold service move copier");
    is_refused(&site, "ann", "lacks the grant write:keyspace/default");

    // Another user of her name inherits nothing.
    site.must("onefold user remove ann");
    add_user(&site, "ann", "admin");
    is_refused(&site, "ann", "was removed");
    site.until("(onefold doctor || true) | grep 'its owner ann was removed'");
    site.must("onefold --login ann service take-over copier");
    copies(&site, "second");

    // Who may upgrade an administrator's service does not get its rights.
    add_user(&site, "rita", "reader");
    site.must(&format!(
        "onefold user grant rita write:service/copier; (cat {COPIER}; echo ';; hers') >hers.wat"
    ));
    site.refuses("onefold --login rita service take-over copier", "own:service/copier");
    site.must("echo '(module)' >broken.wat");
    site.refuses("onefold --login rita service upgrade copier broken.wat", "memory");
    copies(&site, "third");
    site.until("onefold --login rita service upgrade copier hers.wat");
    is_refused(&site, "rita", "lacks the grant write:keyspace/default");
    site.until(&format!("onefold service upgrade copier {COPIER}"));
    copies(&site, "fourth");
}

#[simulated]
#[test]
fn a_service_follows_a_link_within_the_rights_of_its_owner() {
    let site = one_node("--tls");
    add_user(&site, "ann", "member");
    site.must(
        "onefold user grant ann own:service/copier write:keyspace/default 'read:bucket/*' own:bucket/data
         echo linked >real; ln -s real in
         onefold fs mkdir /data; onefold fs put real /data/real; onefold fs put -a in /data/in",
    );
    deploy_copier(&site, "--login ann");
    site.until("onefold fs cat /data/out | grep linked");
    site.must(
        r#"echo '{"Statement":[{"Effect":"Deny","Action":"s3:GetObject","Resource":"arn:aws:s3:::data/real"}]}' >policy
           onefold user policy ann policy"#,
    );
    site.until("onefold fs cat /data/out | grep 'ann may not do s3:GetObject'");
}

#[simulated]
#[test]
fn a_service_without_an_owner_goes_on_until_it_is_taken_over_and_then_obeys_etcds_roles() {
    let mut site = one_node("");
    deploy_copier(&site, &format!("--endpoint 127.0.0.1:{}", site.base_port + 10));
    site.refuses("onefold --endpoint $PEER1 service take-over copier", "not encrypted");
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    copies(&site, "first");
    site.until("onefold service status copier | grep 'has no owner'");
    site.until("(onefold doctor || true) | grep 'copier has no owner'");
    site.until("onefold status | grep 'services without an owner.*: copier'");

    add_user(&site, "ann", "client");
    site.must("onefold user grant ann own:service/copier write:bucket/data; onefold --login ann service take-over copier");
    copies(&site, "second");
    let account = |name: &str| Account {
        name: name.into(),
        password: Password::None,
        roles: vec![name.into()],
    };
    let (users, roles) = (vec![account("root"), account("ann")], vec![("ann".into(), Vec::new())]);
    change_etcd_users(&site, Accounts { users, roles, ..Accounts::default() }.into_changes());
    change_etcd_users(&site, [AuthChange::Enable]);
    let permit = |kind, key: &'static str| AuthChange::RoleGrantPermission {
        role: "ann".into(),
        permission: Permission { kind, key: key.into(), range_end: Default::default() },
    };
    is_refused(&site, "ann", "as the etcd user ann");
    change_etcd_users(&site, [permit(PermissionKind::Write, "out")]);
    site.until("onefold kv get out | grep 'permission denied: as the etcd user ann'");
    change_etcd_users(&site, [permit(PermissionKind::Read, "in")]);
    copies(&site, "third");
}

#[test]
#[ignore = "slow"]
fn jobs_and_scheduled_backups_end_with_the_rights_of_their_owners() {
    let site = one_node("--tls --job-sandbox off");
    add_user(&site, "ada", "admin");
    add_user(&site, "bob", "member");
    site.must(
        "onefold fs mkdir /data; onefold fs mkdir /results; seq 10000 | onefold fs put - /data/in
         onefold user grant bob read:bucket/data write:bucket/results
         onefold mr run wordcount /data/in /results/kept --reducers 1
         onefold --login ada mr run --detach --mapper 'sleep 600' -i /data/in --output /results/kept --overwrite
         onefold --login ada backup schedule set $PWD/backups --every 1s",
    );
    site.until(r#"grep backup.run n1/audit/changes.jsonl | grep '"user":"ada"' | grep done"#);
    with_client(&site, "bob", async |client| {
        // A task for every two bytes is minutes of work, and needs no sandbox.
        let job = JobSpec::new(Program::WordCount, vec!["/data/in".into()], "/results/bob");
        client.mapreduce().submit(JobSpec { split_bytes: 2, ..job }).await.unwrap();
    });
    site.until("onefold --login bob mr list | grep job-000003 | grep -v preparing");
    site.must("onefold user revoke bob read:bucket/data; onefold user remove ada");
    add_user(&site, "ada", "admin");
    site.until("(onefold mr status job-000002 2>&1 || true) | grep 'its owner ada was removed'");
    site.until("(onefold mr status job-000003 2>&1 || true) | grep 'bob may not do s3:GetObject'");
    site.must("onefold fs ls /results >left; absent bob left");
    site.must("onefold fs cat /results/kept/part-r-00000 | grep -w 10000");
    site.until(r#"grep job.read n1/audit/refusals.jsonl | grep '"user":"bob"' | grep job-000003"#);

    site.until("onefold backup schedule show | grep 'its owner ada was removed'");
    site.must("onefold --login ada backup schedule set $PWD/backups --every 1s; onefold backup list backups >before");
    site.until("onefold backup list backups >after; differ before after");

    site.must("onefold user remove bob");
    add_user(&site, "bob", "member");
    site.refuses("onefold --login bob mr logs job-000003", "has no job");
}

#[simulated]
#[test]
#[ignore = "slow"]
fn what_was_revoked_at_the_second_site_stays_so_after_the_way_home() {
    let (first, second) = (one_node("--tls"), one_node("--tls"));
    // Each site has its own record of these two.
    for site in [&first, &second] {
        add_user(site, "link", "admin");
        add_user(site, "twin", "admin");
    }
    add_user(&first, "ada", "admin");
    add_user(&first, "bob", "member");
    first.must("onefold user grant bob write:keyspace/default; onefold s3 key create --access-key old-key --secret-key old-secret");
    deploy_copier(&first, "--login link");
    let [there, here] = [&first, &second].map(|site| site.must("pwd").trim().to_owned());
    let follow = |site: &Site, flags: String| {
        site.must(&format!("onefold standby follow --interval 300ms {flags}"));
        site.until("onefold standby status | grep 'has all until'");
    };
    follow(&second, format!("--from-login {there}/link"));
    second.must("onefold standby promote --force");
    copies(&second, "away");
    second.must(
        "onefold user remove ada; onefold user remove twin; onefold user revoke bob write:keyspace/default
         onefold s3 key remove old-key",
    );
    add_user(&first, "late", "admin");
    follow(&first, format!("--from-login {here}/link --overwrite"));
    first.must("onefold standby switch --login-back link");

    for removed in ["ada", "twin"] {
        first.refuses(&format!("onefold --login {removed} kv put a 1"), "may have been removed");
    }
    first.refuses("onefold --login bob kv put a 1", "permission denied");
    first.must("onefold s3 key list >keys; absent old-key keys");
    first.must("onefold --login late kv put a 1; onefold --login link kv put a 2");
    copies(&first, "home");
}

#[simulated]
#[test]
fn no_form_of_a_job_can_name_another_owner() {
    let site = one_node("--tls");
    add_user(&site, "ann", "member");
    add_user(&site, "bob", "member");
    site.must(
        "onefold fs mkdir /data; echo a | onefold fs put - /data/in
         onefold user grant ann read:bucket/data write:bucket/data
         onefold user grant bob read:bucket/data write:bucket/data",
    );
    with_client(&site, "bob", async |client| {
        let ann = r#"{"name":"ann","role":"member","number":null,"address":"127.0.0.1"}"#;
        let mut spec = JobSpec::new(Program::WordCount, vec!["/data/in".into()], "/data/released");
        spec.set_user("ann");
        spec.environment.insert("onefold_job_owner".to_owned(), ann.to_owned());
        let mut job = JobDefinition::try_from(spec.clone()).unwrap();
        assert!(job.owner.is_some());
        job.output = "/data/tagged".to_owned();
        client.mapreduce().submit(spec).await.unwrap();
        client.mapreduce().submit_job(job).await.unwrap();
    });
    for job in ["job-000001", "job-000002"] {
        site.must(&format!("onefold --login bob mr logs {job}"));
        site.refuses(&format!("onefold --login ann mr logs {job}"), "has no job");
    }
    site.until(
        r#"grep '"mapreduce.submit"' n1/audit/changes.jsonl | grep /data/tagged | grep job-000002"#,
    );
}

#[simulated]
#[test]
fn members_run_modules_within_the_bounds_of_a_node_without_a_sandbox() {
    let site = one_node("--tls --job-sandbox off --job-memory 64MiB");
    add_user(&site, "bob", "member");
    let page = include_str!("../../../../../docs/formats/job.md");
    let module = page.split("```").find_map(|it| it.strip_prefix("wat\n")).expect("it has one");
    site.must(&format!(
        "echo '{module}' >job.wat; onefold fs mkdir /data; onefold fs mkdir /other
         seq 3 | onefold fs put - /data/in; onefold fs put job.wat /other/job.wat
         onefold user grant bob read:bucket/data write:bucket/data
         onefold --login bob mr run job.wat /data/in /data/out --reducers 0
         onefold fs cat /data/out/part-m-00000 | grep -x 'a batch'
         fails onefold --login bob mr run /other/job.wat /data/in /data/no --reducers 0
         fails onefold --login bob mr run job.wat /data/in /data/no --memory 65MiB 2>said
         grep -e --job-memory said"
    ));
}
