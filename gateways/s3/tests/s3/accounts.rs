//! Accounts against each other.

use crate::client::Request;
use crate::policies::DENIED;
use crate::server::Server;

fn policy(principal: &str, actions: &str) -> String {
    format!(
        r#"{{"Version":"2012-10-17","Statement":[{{"Effect":"Allow","Principal":{principal},
        "Action":{actions},"Resource":["arn:aws:s3:::annas","arn:aws:s3:::annas/*"]}}]}}"#
    )
}

#[tokio::test]
async fn buckets_belong_to_who_creates_them() {
    let server = Server::start().await;
    let (first, anna, otto) = (server.client(), server.client_of("anna"), server.client_of("otto"));
    assert_eq!(first.put("/firsts", b"").await.status, 200);
    assert_eq!(anna.put("/annas", b"").await.status, 200);
    for (client, name) in [(&first, "firsts"), (&anna, "annas")] {
        assert_eq!(client.get("/").await.all("Name"), [name]);
    }
    let owners = (first.get("/").await, anna.get("/").await);
    assert_eq!(
        (owners.0.one("ID"), owners.0.one("DisplayName")),
        ("onefold".into(), "onefold".into())
    );
    assert_eq!((owners.1.one("ID").len(), owners.1.one("DisplayName")), (64, "anna".to_owned()));
    assert!(otto.get("/").await.all("Name").is_empty());
    assert_eq!(anna.put("/annas", b"").await.status, 200);
    for other in [&first, &otto] {
        let taken = other.put("/annas", b"").await;
        assert_eq!(taken.error(), (409, "BucketAlreadyExists"));
    }
    anna.put("/annas/k", b"hello").await;
    for other in [&first, &otto] {
        assert_eq!(other.head("/annas").await.status, 403);
        for path in ["/annas", "/annas/k", "/annas/none", "/annas?policy", "/annas?acl"] {
            assert_eq!(other.get(path).await.error(), DENIED, "{path}");
        }
        assert_eq!(other.put("/annas/k", b"").await.error(), DENIED);
        assert_eq!(other.delete("/annas/k").await.error(), DENIED);
        assert_eq!(other.delete("/annas").await.error(), DENIED);
    }
    assert_eq!(anna.get("/annas/k").await.text(), "hello");
}

#[tokio::test]
async fn a_policy_lets_another_account_in() {
    let server = Server::start().await;
    let (anna, otto) = (server.client_of("anna"), server.client_of("otto"));
    anna.put("/annas", b"").await;
    anna.put("/annas/k", b"hello").await;
    let ottos_id = otto.get("/").await.one("ID");
    for principal in [
        r#"{"AWS":"otto"}"#,
        r#"{"AWS":"arn:aws:iam::otto:root"}"#,
        r#"{"AWS":["arn:aws:iam::otto:user/otto"]}"#,
        &format!(r#"{{"CanonicalUser":"{ottos_id}"}}"#),
    ] {
        let text = policy(principal, r#"["s3:GetObject","s3:PutObject"]"#);
        let set = anna.put("/annas?policy", text.as_bytes()).await;
        assert_eq!(set.status, 204, "{}", set.text());
        assert_eq!(anna.get("/annas?policyStatus").await.one("IsPublic"), "false");
        assert_eq!(otto.get("/annas/k").await.text(), "hello", "{principal}");
        assert_eq!(otto.get("/annas").await.error(), DENIED);
        assert_eq!(server.client().get("/annas/k").await.error(), DENIED);
        assert_eq!(anna.delete("/annas?policy").await.status, 204);
        assert_eq!(otto.get("/annas/k").await.error(), DENIED);
    }
    // A name that nobody has is a mistake.
    let absent = policy(r#"{"AWS":"111122223333"}"#, r#""s3:GetObject""#);
    let refused = anna.put("/annas?policy", absent.as_bytes()).await;
    assert_eq!(refused.error(), (400, "MalformedPolicy"));
    // What others store in it is the bucket owner's.
    anna.put("/annas?policy", policy(r#"{"AWS":"otto"}"#, r#""s3:PutObject""#).as_bytes()).await;
    assert_eq!(otto.put("/annas/ottos", b"x").await.status, 200);
    assert_eq!(otto.get("/annas/ottos").await.error(), DENIED);
    assert_eq!(anna.get("/annas/ottos").await.text(), "x");
    assert_eq!(
        anna.get("/annas?list-type=2&fetch-owner=true").await.all("DisplayName"),
        ["anna"; 2]
    );
}

#[tokio::test]
async fn a_request_may_say_whose_bucket_it_expects() {
    let server = Server::start().await;
    let (first, anna) = (server.client(), server.client_of("anna"));
    first.put("/firsts", b"").await;
    anna.put("/annas", b"").await;
    anna.put("/annas/k", b"hello").await;
    let id = anna.get("/").await.one("ID");
    for (owner, status) in [("anna", 200), (&id, 200), ("onefold", 403), ("111122223333", 403)] {
        let get = Request::new("GET", "/annas/k").header("x-amz-expected-bucket-owner", owner);
        assert_eq!(anna.send(get).await.status, status, "{owner}");
        let copy = Request::new("PUT", "/annas/c").header("x-amz-copy-source", "annas/k");
        let copy = copy.header("x-amz-source-expected-bucket-owner", owner);
        assert_eq!(anna.send(copy).await.status, status, "{owner}");
    }
    let get = Request::new("GET", "/firsts").header("x-amz-expected-bucket-owner", "onefold");
    assert_eq!(first.send(get).await.status, 200);
}
