//! Access control lists and object ownership.

use crate::client::{Client, Reply, Request};
use crate::policies::{DENIED, anonymous};
use crate::server::Server;

const ALL: &str = "http://acs.amazonaws.com/groups/global/AllUsers";

/// Annas bucket `annas`, in which lists count.
async fn with_lists(server: &Server, ownership: &str) -> Client {
    let anna = server.client_of("anna");
    let create = Request::new("PUT", "/annas").header("x-amz-object-ownership", ownership);
    assert_eq!(anna.send(create).await.status, 200);
    anna
}

async fn put_with(client: &Client, path: &str, name: &str, value: &str) -> Reply {
    client.send(Request::new("PUT", path).header(name, value).body("hello")).await
}

async fn set(client: &Client, path: &str, name: &str, value: &str) -> Reply {
    client.send(Request::new("PUT", path).header(name, value)).await
}

const NOT_SUPPORTED: (u16, &str) = (400, "AccessControlListNotSupported");

#[tokio::test]
async fn a_public_object_is_there_for_anybody() {
    let server = Server::start().await;
    let anna = with_lists(&server, "ObjectWriter").await;
    assert_eq!(put_with(&anna, "/annas/open", "x-amz-acl", "public-read").await.status, 200);
    assert_eq!(anna.put("/annas/closed", b"secret").await.status, 200);
    assert_eq!(anonymous(&server, "GET", "/annas/open", "").await.text(), "hello");
    assert_eq!(anonymous(&server, "HEAD", "/annas/open", "").await.status, 200);
    assert_eq!(server.client_of("otto").get("/annas/open").await.text(), "hello");
    for (method, path) in [
        ("GET", "/annas/closed"),
        ("GET", "/annas/none"),
        ("GET", "/annas"),
        ("GET", "/annas/open?acl"),
        ("PUT", "/annas/open"),
        ("DELETE", "/annas/open"),
    ] {
        assert_eq!(anonymous(&server, method, path, "").await.error(), DENIED, "{method} {path}");
    }
    // A copy is a new object.
    let copy = Request::new("PUT", "/annas/copy").header("x-amz-copy-source", "annas/open");
    assert_eq!(anna.send(copy).await.status, 200);
    assert_eq!(anonymous(&server, "GET", "/annas/copy", "").await.error(), DENIED);
    assert_eq!(anna.get("/annas/copy").await.text(), "hello");
    let copy = Request::new("PUT", "/annas/copy").header("x-amz-copy-source", "annas/open");
    assert_eq!(anna.send(copy.header("x-amz-acl", "public-read")).await.status, 200);
    assert_eq!(anonymous(&server, "GET", "/annas/copy", "").await.text(), "hello");
    // It closes when its list says so, or when it is replaced.
    assert_eq!(set(&anna, "/annas/copy?acl", "x-amz-acl", "private").await.status, 200);
    assert_eq!(anonymous(&server, "GET", "/annas/copy", "").await.error(), DENIED);
    anna.put("/annas/open", b"new").await;
    assert_eq!(anonymous(&server, "GET", "/annas/open", "").await.error(), DENIED);
}

#[tokio::test]
async fn uploads_in_parts_have_lists_too() {
    let server = Server::start().await;
    let anna = with_lists(&server, "BucketOwnerPreferred").await;
    let create = Request::new("POST", "/annas/k?uploads").header("x-amz-acl", "public-read");
    let upload = anna.send(create).await.one("UploadId");
    let part = anna.put(&format!("/annas/k?partNumber=1&uploadId={upload}"), b"hello").await;
    let etag = part.header("etag").unwrap();
    let body = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>\
         </CompleteMultipartUpload>"
    );
    assert_eq!(anna.post(&format!("/annas/k?uploadId={upload}"), &body).await.status, 200);
    assert_eq!(anonymous(&server, "GET", "/annas/k", "").await.text(), "hello");
}

#[tokio::test]
async fn lists_are_shown_and_written_back() {
    let server = Server::start().await;
    let anna = with_lists(&server, "ObjectWriter").await;
    anna.put("/annas/k", b"hello").await;
    let otto = server.client_of("otto").get("/").await.one("ID");
    for path in ["/annas?acl", "/annas/k?acl"] {
        let acl = anna.get(path).await;
        assert_eq!(
            (acl.all("Permission"), acl.all("URI")),
            (vec!["FULL_CONTROL".to_owned()], vec![])
        );
        let grant = Request::new("PUT", path).header("x-amz-grant-read", &format!("uri=\"{ALL}\""));
        let grant = grant.header("x-amz-grant-read-acp", &format!("id={otto}, id=onefold"));
        assert_eq!(anna.send(grant).await.status, 200);
        let acl = anna.get(path).await;
        assert_eq!(acl.all("Permission"), ["READ", "READ_ACP", "READ_ACP"]);
        assert_eq!(acl.all("DisplayName"), ["otto", "onefold", "anna"]);
        assert!(acl.text().contains("xsi:type=\"Group\""), "{}", acl.text());
        let more = acl.text().replace("READ_ACP", "FULL_CONTROL");
        assert_eq!(anna.put(path, more.as_bytes()).await.status, 200);
        assert_eq!(
            anna.get(path).await.all("Permission"),
            ["READ", "FULL_CONTROL", "FULL_CONTROL"]
        );
        let annas = acl.all("ID").pop().unwrap();
        let stolen = acl.text().replace(&annas, &otto);
        assert_eq!(anna.put(path, stolen.as_bytes()).await.error(), DENIED);
        for (name, value, code) in [
            ("x-amz-acl", "public", "InvalidArgument"),
            ("x-amz-grant-read", "id=nobody", "InvalidArgument"),
            ("x-amz-grant-read", "emailAddress=\"a@b.c\"", "UnresolvableGrantByEmailAddress"),
        ] {
            assert_eq!(set(&anna, path, name, value).await.error(), (400, code));
        }
        let grant = "<Grant><Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" \
                     xsi:type=\"CanonicalUser\"><ID>anna</ID></Grantee>\
                     <Permission>READ</Permission></Grant>";
        for (count, status) in [(100, 200), (101, 400)] {
            let grants = grant.repeat(count);
            let body = format!(
                "<AccessControlPolicy><AccessControlList>{grants}</AccessControlList>\
                 </AccessControlPolicy>"
            );
            assert_eq!(anna.put(path, body.as_bytes()).await.status, status, "{count}");
        }
    }
}

#[tokio::test]
async fn who_may_write_to_a_bucket_owns_what_he_writes() {
    let server = Server::start().await;
    let anna = with_lists(&server, "BucketOwnerPreferred").await;
    let otto = server.client_of("otto");
    anna.put("/annas/annas", b"x").await;
    assert_eq!(otto.put("/annas/ottos", b"x").await.error(), DENIED);
    assert_eq!(set(&anna, "/annas?acl", "x-amz-grant-write", "id=otto").await.status, 200);
    assert_eq!(otto.put("/annas/ottos", b"x").await.status, 200);
    assert_eq!(otto.put("/annas/ottos", b"y").await.status, 200);
    assert_eq!(otto.get("/annas/ottos").await.text(), "y");
    assert_eq!(otto.get("/annas/ottos?acl").await.one("DisplayName"), "otto");
    // The bucket's owner sees that it is there and may remove it, and no more.
    let listed = anna.get("/annas?list-type=2&fetch-owner=true").await;
    assert_eq!(listed.all("DisplayName"), ["anna", "otto"]);
    assert_eq!(anna.get("/annas/ottos").await.error(), DENIED);
    // Nobody touches what is another one's.
    assert_eq!(otto.put("/annas/annas", b"y").await.error(), DENIED);
    assert_eq!(otto.delete("/annas/annas").await.error(), DENIED);
    assert_eq!(otto.get("/annas/annas").await.error(), DENIED);
    let shared = put_with(&otto, "/annas/read", "x-amz-acl", "bucket-owner-read").await;
    assert_eq!(shared.status, 200);
    assert_eq!(anna.get("/annas/read").await.text(), "hello");
    assert_eq!(anna.get("/annas/read?acl").await.error(), DENIED);
    let given = put_with(&otto, "/annas/given", "x-amz-acl", "bucket-owner-full-control").await;
    assert_eq!(given.status, 200);
    assert_eq!(anna.get("/annas/given?acl").await.all("DisplayName"), ["anna"; 2]);
    assert_eq!(otto.get("/annas/given").await.error(), DENIED);
    assert_eq!(otto.delete("/annas/ottos").await.status, 204);
    assert_eq!(anna.delete("/annas/read").await.status, 204);
    // Without lists all is the bucket owner's, and with them again as it was.
    otto.put("/annas/ottos", b"z").await;
    let controls = |ownership: &str| {
        format!(
            "<OwnershipControls><Rule><ObjectOwnership>{ownership}</ObjectOwnership></Rule>\
             </OwnershipControls>"
        )
    };
    let path = "/annas?ownershipControls";
    let refused = anna.put(path, controls("BucketOwnerEnforced").as_bytes()).await;
    assert_eq!(refused.error(), (400, "InvalidBucketAclWithObjectOwnership"));
    assert_eq!(set(&anna, "/annas?acl", "x-amz-acl", "private").await.status, 200);
    assert_eq!(anna.put(path, controls("BucketOwnerEnforced").as_bytes()).await.status, 200);
    assert_eq!(anna.get("/annas/ottos").await.text(), "z");
    assert_eq!(otto.get("/annas/ottos").await.error(), DENIED);
    assert_eq!(anna.put(path, controls("ObjectWriter").as_bytes()).await.status, 200);
    assert_eq!(anna.get(path).await.one("ObjectOwnership"), "ObjectWriter");
    assert_eq!(anna.get("/annas/ottos").await.error(), DENIED);
    assert_eq!(otto.get("/annas/ottos").await.text(), "z");
    assert_eq!(anna.delete(path).await.status, 204);
    assert_eq!(anna.get(path).await.error(), (404, "OwnershipControlsNotFoundError"));
    assert_eq!(anna.put(path, controls("Nobody").as_bytes()).await.status, 400);
}

#[tokio::test]
async fn buckets_allow_no_lists_unless_asked_to() {
    let (server, client) = Server::start_with_bucket().await;
    let path = "/bucket?ownershipControls";
    assert_eq!(client.get(path).await.one("ObjectOwnership"), "BucketOwnerEnforced");
    let refused = put_with(&client, "/bucket/k", "x-amz-acl", "public-read").await;
    assert_eq!(refused.error(), NOT_SUPPORTED);
    assert!(refused.one("Message").contains("ObjectWriter"), "it says what to do");
    assert_eq!(client.head("/bucket/k").await.status, 404);
    let all = format!("uri={ALL}");
    for (name, value, status) in [
        ("x-amz-acl", "private", 200),
        ("x-amz-acl", "bucket-owner-full-control", 200),
        ("x-amz-acl", "authenticated-read", 400),
        ("x-amz-grant-full-control", "id=onefold", 200),
        ("x-amz-grant-read", &all, 400),
    ] {
        for path in ["/bucket/k", "/bucket?acl", "/bucket/k?acl"] {
            assert_eq!(set(&client, path, name, value).await.status, status, "{path} {value}");
        }
    }
    let create = Request::new("PUT", "/open").header("x-amz-acl", "public-read");
    let refused = client.send(create).await;
    assert_eq!(refused.error(), (400, "InvalidBucketAclWithObjectOwnership"));
    let create = Request::new("PUT", "/open").header("x-amz-acl", "public-read");
    let create = create.header("x-amz-object-ownership", "ObjectWriter");
    assert_eq!(client.send(create).await.status, 200);
    client.put("/open/k", b"").await;
    assert_eq!(anonymous(&server, "GET", "/open", "").await.all("Key"), ["k"]);
    assert_eq!(anonymous(&server, "GET", "/open/none", "").await.status, 404);
    assert_eq!(client.get("/open?policyStatus").await.one("IsPublic"), "true");
}

#[tokio::test]
async fn public_lists_can_be_blocked_and_ignored() {
    let server = Server::start().await;
    let anna = with_lists(&server, "ObjectWriter").await;
    put_with(&anna, "/annas/k", "x-amz-acl", "public-read").await;
    let block = async |what: &str| {
        let body = format!(
            "<PublicAccessBlockConfiguration><{what}>true</{what}></PublicAccessBlockConfiguration>"
        );
        assert_eq!(anna.put("/annas?publicAccessBlock", body.as_bytes()).await.status, 200);
    };
    block("BlockPublicAcls").await;
    for path in ["/annas/new", "/annas/k?acl", "/annas?acl"] {
        assert_eq!(set(&anna, path, "x-amz-acl", "public-read").await.error(), DENIED, "{path}");
    }
    assert_eq!(set(&anna, "/annas/new", "x-amz-grant-read", "id=otto").await.status, 200);
    assert_eq!(anonymous(&server, "GET", "/annas/k", "").await.status, 200);
    block("IgnorePublicAcls").await;
    assert_eq!(anonymous(&server, "GET", "/annas/k", "").await.error(), DENIED);
    assert!(anna.get("/annas/k?acl").await.all("URI").is_empty(), "it shows what is in force");
    assert_eq!(anna.delete("/annas?publicAccessBlock").await.status, 204);
    assert_eq!(anonymous(&server, "GET", "/annas/k", "").await.status, 200);
}

#[tokio::test]
async fn policies_deny_what_lists_allow() {
    let server = Server::start().await;
    let anna = with_lists(&server, "ObjectWriter").await;
    put_with(&anna, "/annas/k", "x-amz-acl", "public-read").await;
    let deny = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*",
        "Action":"s3:GetObject","Resource":"arn:aws:s3:::annas/k"}]}"#;
    assert_eq!(anna.put("/annas?policy", deny.as_bytes()).await.status, 204);
    assert_eq!(anonymous(&server, "GET", "/annas/k", "").await.error(), DENIED);
    anna.delete("/annas?policy").await;
    assert_eq!(anonymous(&server, "GET", "/annas/k", "").await.status, 200);
}

#[tokio::test]
async fn each_version_has_its_list() {
    let server = Server::start().await;
    let anna = with_lists(&server, "ObjectWriter").await;
    let enable = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    anna.put("/annas?versioning", enable.as_bytes()).await;
    let first = put_with(&anna, "/annas/k", "x-amz-acl", "public-read").await;
    let first = format!("/annas/k?versionId={}", first.header("x-amz-version-id").unwrap());
    anna.put("/annas/k", b"second").await;
    assert_eq!(anonymous(&server, "GET", "/annas/k", "").await.error(), DENIED);
    assert_eq!(anonymous(&server, "GET", &first, "").await.text(), "hello");
    assert_eq!(set(&anna, &format!("{first}&acl"), "x-amz-acl", "private").await.status, 200);
    assert_eq!(anonymous(&server, "GET", &first, "").await.error(), DENIED);
}

/// S3's reference defines no order. The AWS CLI's example of `get-object-acl` has this one.
#[tokio::test]
async fn a_canned_acl_shows_the_grant_of_its_owner_first() {
    let server = Server::start().await;
    let anna = with_lists(&server, "ObjectWriter").await;
    anna.put("/annas/k", b"hello").await;
    for path in ["/annas?acl", "/annas/k?acl"] {
        assert_eq!(set(&anna, path, "x-amz-acl", "public-read").await.status, 200);
        assert_eq!(anna.get(path).await.all("Permission"), ["FULL_CONTROL", "READ"]);
    }
}
