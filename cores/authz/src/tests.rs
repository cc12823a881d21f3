//! Every kind of principal against every kind of resource.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::grants::Rights;
use crate::s3::acl::Grants;
use crate::s3::{Account, Attributes, Bucket, Policy, Requester};
use crate::*;

const NO_DELETES: &str = r#"{"Statement":{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::a/keep/*"}}"#;

fn user(role: Role, grants: &[&str], policy: Option<&str>) -> Permissions {
    let grants = grants.iter().map(|it| it.parse().unwrap()).collect();
    let rights = Rights { grants, policy: policy.map(String::from) };
    Permissions::new("ann", role, Some(7), &[(Some("team"), &rights)]).unwrap()
}

fn bucket(acl: &str, policy: Option<&str>) -> Bucket {
    let (acl, policy) =
        (Grants::parse(acl).unwrap(), policy.map(|it| Policy::of_bucket(it, "a").unwrap()));
    Bucket { owner: Account::default(), acl, policy, restricts_public: false }
}

fn decide_in<'a>(
    bucket: &Bucket,
    actor: Actor<'a>,
    action: &str,
    resource: Resource<'_>,
) -> Decision<'a> {
    let attributes = Attributes::new([10, 0, 0, 1].into(), true, 0);
    let context = Context { s3: Some(s3::Context::new(&attributes, bucket)), ..Context::default() };
    decide(actor, action.parse().unwrap(), resource, &context)
}

#[test]
fn each_principal_may_do_what_the_table_says_and_nothing_else() {
    use Resource::*;
    let granted = |access: &str| {
        let grants =
            ["keyspace", "bucket", "service"].map(|kind| alloc::format!("{access}:{kind}/a"));
        user(Role::Member, &[&grants[0], &grants[1], &grants[2]], None)
    };
    let mut users = Vec::from(
        [Role::Node, Role::Admin, Role::Operator, Role::Reader, Role::Client, Role::Member]
            .map(|role| user(role, &[], None)),
    );
    users.extend(["read", "write", "own"].map(granted));
    let key = Requester {
        access_key: Some("k".into()),
        account: Some(Account::default()),
        ..Requester::default()
    };
    let unsigned = Requester::default();
    let others =
        [Actor::S3Client(&key), Actor::S3Client(&unsigned), Actor::Anonymous, Actor::Revoked];
    let actors: Vec<_> = users.iter().map(Actor::User).chain(others).collect();

    let (file, job) = (File { bucket: "a", key: "k" }, |is_own| Job { id: "job-1", is_own });
    // Node, Admin, Operator, Reader, Client, Member; members granted read, write, own; access Key; the three
    // without rights: unsigned, anonymous, revoked.
    let table = [
        ("connect", Cluster, "NAORCMrwoK..."),
        ("discover", Cluster, "NAORCMrwo----"),
        ("monitor", Cluster, "NAOR---------"),
        ("operate", Cluster, "NAO----------"),
        ("administer", Cluster, "NA-----------"),
        ("read", Cluster, "NA-----------"),
        ("peer", Cluster, "N------------"),
        ("monitor", Keyspace("a"), "NAORC-rwo----"),
        ("read", Keyspace("a"), "NA-RC-rwo----"),
        ("write", Keyspace("a"), "NA--C--wo----"),
        ("own", Keyspace("a"), "NA------o----"),
        ("delete", Keyspace("a"), "NA------o----"),
        ("administer", Keyspace("a"), "NA-----------"),
        ("read", Keyspace("b"), "NA-RC--------"),
        ("read", Keyspace(grants::RESERVED_NAME), "NA-----------"),
        ("read", Keyspace("onefold-services/1"), "NA-----------"),
        ("read", Key(b"k"), "NA-RC--------"),
        ("delete", Key(b"k"), "NA--C--------"),
        ("read", AllBuckets, "NA-R---------"),
        ("read", Bucket("a"), "NA-R--rwoK---"),
        ("delete", Bucket("a"), "NA------oK---"),
        ("s3:PutBucketPolicy", Bucket("a"), "NA------oK---"),
        ("read", file, "NA-R--rwoK---"),
        ("write", file, "NA-----woK---"),
        ("delete", Files { bucket: "a", prefix: "" }, "NA-----woK---"),
        ("read", File { bucket: grants::RESERVED_NAME, key: "k" }, "NA-----------"),
        ("monitor", Service("a"), "NAOR--rwo----"),
        ("read", Service("a"), "NA-R--rwo----"),
        ("operate", Service("a"), "NAO----wo----"),
        ("write", Service("a"), "NA-----wo----"),
        ("own", Service("a"), "NA------o----"),
        ("monitor", job(false), "NAOR---------"),
        ("read", job(false), "NA-R---------"),
        ("operate", job(false), "NAO----------"),
        ("operate", job(true), "NAORCMrwo----"),
        ("write", User { is_own: true }, "NAORCMrwo----"),
        ("read", User { is_own: false }, "NA-----------"),
    ];
    let rules = bucket("onefold=FULL_CONTROL", None);
    for (action, resource, expected) in table {
        let mark = |(actor, mark): (&Actor<'_>, char)| {
            if decide_in(&rules, *actor, action, resource).is_allowed() { mark } else { '-' }
        };
        let found: String = actors.iter().zip("NAORCMrwoK...".chars()).map(mark).collect();
        assert_eq!(found, expected, "{action} on {resource:?}");
    }
}

#[test]
fn a_decision_names_the_rule_that_made_it() {
    let (ann, rules) =
        (user(Role::Member, &["write:bucket/a"], Some(NO_DELETES)), bucket("", None));
    let delete =
        |key| decide_in(&rules, Actor::User(&ann), "delete", Resource::File { bucket: "a", key });
    let Decision::Allow(basis) = delete("k") else { panic!("the grant allows it") };
    assert_eq!(basis.to_string(), "the grant write:bucket/a of the group team");
    let Decision::Deny { reason, source } = delete("keep/k") else {
        panic!("the policy denies it")
    };
    assert!(
        reason.starts_with("ann may not do s3:DeleteObject on arn:aws:s3:::a/keep/k"),
        "{reason}"
    );
    assert_eq!(source, Some(&Source::Policy(Some("team".into()))));
}

#[test]
fn a_bucket_lets_others_in_by_policy_or_acl_but_not_past_a_denial() {
    let open = r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::a/*"}}"#;
    let (ann, unsigned) = (user(Role::Member, &[], Some(NO_DELETES)), Requester::default());
    let (by_policy, by_acl) = (bucket("", Some(open)), bucket("@global/AllUsers=READ", None));
    let file = Resource::File { bucket: "a", key: "keep/k" };
    for actor in [Actor::User(&ann), Actor::S3Client(&unsigned)] {
        assert!(decide_in(&by_policy, actor, "read", file).is_allowed());
        assert!(decide_in(&by_acl, actor, "read", Resource::Bucket("a")).is_allowed());
        assert!(!decide_in(&by_acl, actor, "read", file).is_allowed());
    }
    assert!(!decide_in(&by_policy, Actor::User(&ann), "delete", file).is_allowed());
    let restricted = Bucket { restricts_public: true, ..by_policy };
    assert!(!decide_in(&restricted, Actor::S3Client(&unsigned), "read", file).is_allowed());
}

#[test]
fn what_is_not_known_is_denied() {
    let ann = user(Role::Member, &["own:bucket/*"], None);
    let file = Resource::File { bucket: "a", key: "k" };
    assert!(!decide(Actor::User(&ann), Action::Read, file, &Context::default()).is_allowed());
    let etcd = Context { is_etcd_api: true, ..Context::default() };
    let at_etcd = |actor| decide(actor, Action::Read, Resource::Keyspace("a"), &etcd).is_allowed();
    assert!(at_etcd(Actor::Anonymous) && !at_etcd(Actor::Revoked) && !at_etcd(Actor::User(&ann)));
}

#[test]
fn fuzz_policy() {
    let seeds = [
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*Object"],"Resource":"arn:aws:s3:::homes/${aws:username}/*"}]}"#,
        r#"{"Statement":{"Effect":"Deny","NotAction":"s3:Get*","NotResource":["arn:aws:s3:::a/?"],"Condition":{"IpAddress":{"aws:SourceIp":["10.0.0.0/8","::1/128"]}}}}"#,
        r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"*","Condition":{"Bool":{"aws:SecureTransport":true},"StringLike":{"s3:prefix":"a/*"}}}}"#,
    ];
    onefold_fuzz::Target::new("policy", seeds)
        .run(|text| crate::s3::check_key_policy(&String::from_utf8_lossy(text)));
}
