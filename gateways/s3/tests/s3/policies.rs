use onefold_files::Setting;

use crate::client::{Client, Reply, Request, exchange};
use crate::server::{SECRET_KEY, Server};

/// Lets anybody read what is below `open/`.
const OPEN: &str = r#"{"Effect":"Allow","Principal":"*","Action":"s3:GetObject",
    "Resource":"arn:aws:s3:::bucket/open/*"}"#;

fn document(statements: &[&str]) -> String {
    format!(r#"{{"Version":"2012-10-17","Statement":[{}]}}"#, statements.join(","))
}

pub(crate) async fn set(client: &Client, statements: &[&str]) {
    let set = client.put("/bucket?policy", document(statements).as_bytes()).await;
    assert_eq!(set.status, 204, "{}", set.text());
}

/// A request that nobody signed.
pub(crate) async fn anonymous(server: &Server, method: &str, path: &str, body: &str) -> Reply {
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: {}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n\
         {body}",
        server.address,
        body.len()
    );
    exchange(server.address, request.as_bytes(), method == "HEAD").await.unwrap()
}

pub(crate) const DENIED: (u16, &str) = (403, "AccessDenied");

#[tokio::test]
async fn anybody_may_do_what_the_policy_of_the_bucket_allows() {
    let (server, client) = Server::start_with_bucket().await;
    client.put("/bucket/open/a", b"hello").await;
    client.put("/bucket/closed", b"secret").await;
    assert_eq!(anonymous(&server, "GET", "/bucket/open/a", "").await.error(), DENIED);
    set(&client, &[OPEN]).await;
    assert_eq!(anonymous(&server, "GET", "/bucket/open/a", "").await.text(), "hello");
    assert_eq!(anonymous(&server, "HEAD", "/bucket/open/a", "").await.status, 200);
    for (method, path) in [
        ("GET", "/bucket/closed"),
        ("GET", "/bucket/open/a?acl"),
        ("GET", "/bucket?prefix=open/"),
        ("PUT", "/bucket/open/a"),
        ("DELETE", "/bucket/open/a"),
        ("GET", "/"),
    ] {
        assert_eq!(anonymous(&server, method, path, "").await.error(), DENIED, "{method} {path}");
    }
    // Who may not list does not learn what there is.
    assert_eq!(anonymous(&server, "GET", "/bucket/open/none", "").await.error(), DENIED);
    let list = r#"{"Effect":"Allow","Principal":"*","Action":"s3:ListBucket",
        "Resource":"arn:aws:s3:::bucket","Condition":{"StringLike":{"s3:prefix":"open/*"}}}"#;
    set(&client, &[OPEN, list]).await;
    let listed = anonymous(&server, "GET", "/bucket?prefix=open/", "").await;
    assert_eq!(listed.all("Key"), ["open/a"]);
    assert_eq!(anonymous(&server, "GET", "/bucket", "").await.error(), DENIED);
    let twice = anonymous(&server, "GET", "/bucket?Prefix=open/&prefix=", "").await;
    assert_eq!(twice.error(), DENIED);
    let renamed = "/bucket/open/a?response-content-type=text/html";
    let refused = anonymous(&server, "GET", renamed, "").await;
    assert_eq!(refused.error(), (400, "InvalidRequest"));
}

#[tokio::test]
async fn a_policy_is_shown_as_it_was_set() {
    let (_server, client) = Server::start_with_bucket().await;
    set(&client, &[OPEN]).await;
    let shown = client.get("/bucket?policy").await;
    assert_eq!((shown.status, shown.text()), (200, document(&[OPEN])));
    assert_eq!(shown.header("content-type"), Some("application/json"));
    assert_eq!(client.get("/bucket?policyStatus").await.one("IsPublic"), "true");
    let narrow = OPEN.replace(
        "\"Effect\"",
        r#""Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}},"Effect""#,
    );
    set(&client, &[&narrow]).await;
    assert_eq!(client.get("/bucket?policyStatus").await.one("IsPublic"), "false");
    let bad =
        client.put("/bucket?policy", document(&[&OPEN.replace("Get", "Got")]).as_bytes()).await;
    assert_eq!(bad.error(), (400, "MalformedPolicy"));
    assert_eq!(client.delete("/bucket?policy").await.status, 204);
    assert_eq!(client.get("/bucket?policy").await.error(), (404, "NoSuchBucketPolicy"));
}

#[tokio::test]
async fn a_denial_holds_for_every_key_and_can_be_taken_back() {
    let (_server, client) = Server::start_with_bucket().await;
    client.put("/bucket/a", b"x").await;
    client.put("/bucket/kept/a", b"x").await;
    let keep = r#"{"Effect":"Deny","Principal":"*","Action":["s3:DeleteObject","s3:PutObject"],
        "Resource":"arn:aws:s3:::bucket/kept/*"}"#;
    set(&client, &[keep]).await;
    assert_eq!(client.delete("/bucket/kept/a").await.error(), DENIED);
    let copy = Request::new("PUT", "/bucket/kept/b").header("x-amz-copy-source", "/bucket/a");
    assert_eq!(client.send(copy).await.error(), DENIED);
    let body = "<Delete><Object><Key>a</Key></Object><Object><Key>kept/a</Key></Object></Delete>";
    let checksum = crate::checksums::crc32(body.as_bytes());
    let bulk = Request::new("POST", "/bucket?delete").header("x-amz-checksum-crc32", &checksum);
    let deleted = client.send(bulk.body(body)).await;
    assert_eq!(
        (deleted.all("Key").len(), deleted.all("Code")),
        (2, vec!["AccessDenied".to_owned()])
    );
    assert_eq!(client.head("/bucket/kept/a").await.status, 200);
    let all = r#"{"Effect":"Deny","Principal":"*","Action":"s3:*",
        "Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/*"]}"#;
    set(&client, &[all]).await;
    assert_eq!(client.get("/bucket").await.error(), DENIED);
    assert_eq!(client.delete("/bucket?policy").await.status, 204);
    assert_eq!(client.get("/bucket").await.status, 200);
}

#[tokio::test]
async fn a_key_may_do_what_its_policy_or_the_bucket_allows() {
    let (server, client) = Server::start_with_bucket().await;
    client.put("/other", b"").await;
    client.put("/bucket/a", b"x").await;
    client.put("/other/a", b"x").await;
    let reader = Client::new(server.address, "reader", SECRET_KEY);
    assert_eq!(reader.get("/bucket/a").await.text(), "x");
    assert_eq!(reader.get("/bucket/none").await.error(), (404, "NoSuchKey"));
    for refused in [
        reader.put("/bucket/a", b"y").await,
        reader.delete("/bucket/a").await,
        reader.get("/other/a").await,
        reader.get("/").await,
        reader.put("/new-bucket", b"").await,
        reader.put("/bucket?policy", document(&[OPEN]).as_bytes()).await,
    ] {
        assert_eq!(refused.error(), DENIED);
    }
    let write = r#"{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::onefold:user/reader"},
        "Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/in/${aws:username}/*"}"#;
    set(&client, &[write]).await;
    assert_eq!(reader.put("/bucket/in/reader/a", b"y").await.status, 200);
    assert_eq!(reader.put("/bucket/in/other/a", b"y").await.error(), DENIED);
    // A copy needs its source, too.
    let copy =
        |from: &str| Request::new("PUT", "/bucket/in/reader/b").header("x-amz-copy-source", from);
    assert_eq!(reader.send(copy("/other/a")).await.error(), DENIED);
    assert_eq!(reader.send(copy("/bucket/a")).await.status, 200);
}

#[tokio::test]
async fn governance_mode_is_bypassed_by_who_may() {
    let server = Server::start().await;
    let client = server.client();
    let create = Request::new("PUT", "/bucket").header("x-amz-bucket-object-lock-enabled", "true");
    assert_eq!(client.send(create).await.status, 200);
    let put = Request::new("PUT", "/bucket/k").header("x-amz-object-lock-mode", "GOVERNANCE");
    let put = put.header("x-amz-object-lock-retain-until-date", "2100-01-01T00:00:00Z");
    let stored = client.send(put).await;
    let version = format!("/bucket/k?versionId={}", stored.header("x-amz-version-id").unwrap());
    let delete =
        || Request::new("DELETE", &version).header("x-amz-bypass-governance-retention", "true");
    let deny = r#"{"Effect":"Deny","Principal":"*","Action":"s3:BypassGovernanceRetention",
        "Resource":"arn:aws:s3:::bucket/*"}"#;
    set(&client, &[deny]).await;
    assert_eq!(client.send(delete()).await.error(), DENIED);
    client.delete("/bucket?policy").await;
    assert_eq!(client.send(delete()).await.status, 204);
}

#[tokio::test]
async fn public_access_can_be_blocked() {
    let (server, client) = Server::start_with_bucket().await;
    client.put("/bucket/open/a", b"x").await;
    set(&client, &[OPEN]).await;
    let block = |policies: bool, buckets: bool| {
        format!(
            "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls>\
             <BlockPublicPolicy>{policies}</BlockPublicPolicy>\
             <RestrictPublicBuckets>{buckets}</RestrictPublicBuckets>\
             </PublicAccessBlockConfiguration>"
        )
    };
    assert_eq!(
        client.put("/bucket?publicAccessBlock", block(true, false).as_bytes()).await.status,
        200
    );
    assert_eq!(client.get("/bucket?publicAccessBlock").await.one("BlockPublicPolicy"), "true");
    let refused = client.put("/bucket?policy", document(&[OPEN]).as_bytes()).await;
    assert_eq!(refused.error(), DENIED);
    assert_eq!(anonymous(&server, "GET", "/bucket/open/a", "").await.status, 200);
    client.put("/bucket?publicAccessBlock", block(false, true).as_bytes()).await;
    assert_eq!(anonymous(&server, "GET", "/bucket/open/a", "").await.error(), DENIED);
    assert_eq!(client.delete("/bucket?publicAccessBlock").await.status, 204);
    assert_eq!(anonymous(&server, "GET", "/bucket/open/a", "").await.status, 200);
}

#[tokio::test]
async fn an_unsigned_form_is_stored_where_anybody_may() {
    let (server, client) = Server::start_with_bucket().await;
    let form = "--e\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\nin/a\r\n\
                --e\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\nhello\r\n--e--\r\n";
    let request = format!(
        "POST /bucket HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {}\r\n\
         content-type: multipart/form-data; boundary=e\r\n\r\n{form}",
        form.len()
    );
    let send = async || exchange(server.address, request.as_bytes(), false).await.unwrap();
    assert_eq!(send().await.error(), DENIED);
    let drop = r#"{"Effect":"Allow","Principal":"*","Action":"s3:PutObject",
        "Resource":"arn:aws:s3:::bucket/in/*"}"#;
    set(&client, &[drop]).await;
    assert_eq!(send().await.status, 204);
    assert_eq!(client.get("/bucket/in/a").await.text(), "hello");
}

/// A statement for everybody on all objects.
pub(crate) fn conditional(effect: &str, action: &str, condition: &str) -> String {
    format!(
        r#"{{"Effect":"{effect}","Principal":"*","Action":"s3:{action}",
        "Resource":"arn:aws:s3:::bucket/*","Condition":{{{condition}}}}}"#
    )
}

fn tagged(path: &str, tags: &str) -> Request {
    Request::new("PUT", path).header("x-amz-tagging", tags)
}

#[tokio::test]
async fn the_tags_of_an_object_open_and_close_it() {
    let (server, client) = Server::start_with_bucket().await;
    let is = |value| format!(r#""StringEquals":{{"s3:ExistingObjectTag/Class":"{value}"}}"#);
    set(
        &client,
        &[
            &conditional("Allow", "GetObject", &is("open")),
            &conditional("Deny", "*", &is("secret")),
        ],
    )
    .await;
    for (tags, anybody, owner) in
        [("Class=open", 200, 200), ("", 403, 200), ("Class=secret", 403, 403)]
    {
        assert_eq!(client.send(tagged("/bucket/a", tags)).await.status, 200);
        assert_eq!(anonymous(&server, "GET", "/bucket/a", "").await.status, anybody, "{tags}");
        let copy = Request::new("PUT", "/bucket/b").header("x-amz-copy-source", "bucket/a");
        assert_eq!(client.send(copy).await.status, owner, "{tags}");
        let none = "<Tagging><TagSet/></Tagging>";
        assert_eq!(anonymous(&server, "PUT", "/bucket/a?tagging", none).await.error(), DENIED);
        assert_eq!(client.put("/bucket/a?tagging", none.as_bytes()).await.status, owner, "{tags}");
    }
    assert_eq!(anonymous(&server, "GET", "/bucket/absent", "").await.error(), DENIED);
    let useless = document(&[&conditional("Deny", "DeleteObject", &is("secret"))]);
    assert_eq!(
        client.put("/bucket?policy", useless.as_bytes()).await.error(),
        (400, "MalformedPolicy")
    );
}

#[tokio::test]
async fn the_tags_of_a_request_are_judged_wherever_they_stand() {
    let (_server, client) = Server::start_with_bucket().await;
    let team = r#""StringNotEquals":{"s3:RequestObjectTag/team":"a"}"#;
    let names = r#""ForAnyValue:StringNotEquals":{"s3:RequestObjectTagKeys":["team","year"]}"#;
    set(
        &client,
        &[&conditional("Deny", "PutObject*", team), &conditional("Deny", "PutObject*", names)],
    )
    .await;
    for (tags, status) in [("team=a&year=1", 200), ("team=b", 403), ("", 403), ("team=a&x=1", 403)]
    {
        assert_eq!(client.send(tagged("/bucket/a", tags)).await.status, status, "{tags}");
    }
    for (team, status) in [("a", 200), ("b", 403)] {
        let body = format!(
            "<Tagging><TagSet><Tag><Key>team</Key><Value>{team}</Value></Tag></TagSet></Tagging>"
        );
        assert_eq!(
            client.send(tagged("/bucket/a?tagging", "team=a").body(body)).await.status,
            status
        );
    }
    for (directive, status) in [("REPLACE", 200), ("COPY", 403)] {
        let copy = tagged("/bucket/b", "team=a").header("x-amz-copy-source", "bucket/a");
        assert_eq!(
            client.send(copy.header("x-amz-tagging-directive", directive)).await.status,
            status
        );
    }
}

#[tokio::test]
async fn parts_meet_a_condition_on_encryption_by_that_of_their_upload() {
    const SSE: &str = "x-amz-server-side-encryption";
    let (_server, client) = Server::start_with_bucket().await;
    let create = || Request::new("POST", "/bucket/a?uploads");
    let plain = client.send(create()).await.one("UploadId");
    let deny = r#"{"Effect":"Deny","Principal":"*","Action":"s3:PutObject",
        "Resource":"arn:aws:s3:::bucket/*",
        "Condition":{"StringNotEquals":{"s3:x-amz-server-side-encryption":"AES256"}}}"#;
    set(&client, &[deny]).await;
    let part = async |upload: &str| {
        client.put(&format!("/bucket/a?partNumber=1&uploadId={upload}"), b"part").await
    };
    assert_eq!(part(&plain).await.error(), DENIED);
    assert_eq!(part("none").await.error(), DENIED);

    let upload = client.send(create().header(SSE, "AES256")).await.one("UploadId");
    let stored = part(&upload).await;
    let etag = stored.header("etag").unwrap();
    let parts = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    );
    assert_eq!(client.post(&format!("/bucket/a?uploadId={upload}"), &parts).await.status, 200);
    assert_eq!(client.get("/bucket/a").await.text(), "part");
}

#[tokio::test]
async fn a_copy_shows_a_missing_source_only_to_who_may_list_it() {
    let (_server, client) = Server::start_with_bucket().await;
    client.put("/bucket/a", b"x").await;
    let copy = async |source: &str| {
        client.send(Request::new("PUT", "/bucket/b").header("x-amz-copy-source", source)).await
    };
    assert_eq!(copy("/bucket/none").await.error(), (404, "NoSuchKey"));
    let deny = r#"{"Effect":"Deny","Principal":"*","Action":"s3:ListBucket",
        "Resource":"arn:aws:s3:::bucket"}"#;
    set(&client, &[deny]).await;
    assert_eq!(copy("/bucket/none").await.error(), DENIED);
    assert_eq!(copy("/bucket/a").await.status, 200);
    let attributes = Request::new("GET", "/bucket/none?attributes");
    let attributes = attributes.header("x-amz-object-attributes", "ETag");
    assert_eq!(client.send(attributes).await.error(), DENIED);
}

#[tokio::test]
async fn a_conditional_copy_shows_a_missing_target_only_to_who_may_list_it() {
    let (_server, client) = Server::start_with_bucket().await;
    assert_eq!(client.send(Request::new("PUT", "/other")).await.status, 200);
    client.put("/bucket/a", b"x").await;
    client.put("/other/a", b"x").await;
    let deny = r#"{"Effect":"Deny","Principal":"*","Action":"s3:ListBucket",
        "Resource":"arn:aws:s3:::bucket"}"#;
    set(&client, &[deny]).await;
    for (source, target, expected) in [
        ("/bucket/a", "/other/none", (404, "NoSuchKey")),
        ("/bucket/none", "/other/none", DENIED),
        ("/other/a", "/bucket/none", DENIED),
    ] {
        let copy = || {
            Request::new("PUT", target)
                .header("x-amz-copy-source", source)
                .header("if-match", "\"e\"")
        };
        assert_eq!(client.send(copy()).await.error(), expected, "{source}");
        let rewriting = copy().header("x-amz-server-side-encryption", "AES256");
        assert_eq!(client.send(rewriting).await.error(), expected, "{source}");
    }
}

async fn start_with_locks() -> (Server, Client) {
    let (server, client) = Server::start_with_bucket().await;
    client.delete("/bucket").await;
    let create = Request::new("PUT", "/bucket").header("x-amz-bucket-object-lock-enabled", "true");
    assert_eq!(client.send(create).await.status, 200);
    (server, client)
}

#[tokio::test]
async fn no_call_shows_a_missing_key_to_who_may_not_list_it() {
    let (_server, client) = start_with_locks().await;
    let deny = r#"{"Effect":"Deny","Principal":"*","Action":"s3:ListBucket",
        "Resource":"arn:aws:s3:::bucket","Condition":{"StringLike":{"s3:prefix":"hidden*"}}}"#;
    set(&client, &[deny]).await;
    client.put("/bucket/hidden-marker", b"x").await;
    client.delete("/bucket/hidden-marker").await;
    for (method, subresource, body) in [
        ("GET", "tagging", ""),
        ("GET", "acl", ""),
        ("GET", "retention", ""),
        ("GET", "legal-hold", ""),
        ("DELETE", "tagging", ""),
        ("PUT", "legal-hold", "<LegalHold><Status>ON</Status></LegalHold>"),
    ] {
        for (key, expected) in
            [("none", (404, "NoSuchKey")), ("hidden", DENIED), ("hidden-marker", DENIED)]
        {
            let path = format!("/bucket/{key}?{subresource}");
            let answer = client.send(Request::new(method, &path).body(body)).await;
            assert_eq!(answer.error(), expected, "{method} {path}");
            assert_eq!(answer.header("x-amz-delete-marker"), None);
        }
    }
    client.put("/bucket/a", b"x").await;
    let read = Request::new("GET", "/bucket/hidden").header("x-amz-copy-source", "/bucket/a");
    assert_eq!(client.send(read).await.error(), DENIED);
}

#[tokio::test]
async fn parts_meet_conditions_on_tags_and_locks_by_those_of_their_upload() {
    for (key, value, header, asked) in [
        ("s3:RequestObjectTag/team", "red", "x-amz-tagging", "team=red"),
        ("s3:object-lock-legal-hold", "ON", "x-amz-object-lock-legal-hold", "ON"),
    ] {
        let (_server, client) = start_with_locks().await;
        let create = || Request::new("POST", "/bucket/a?uploads");
        let plain = client.send(create()).await.one("UploadId");
        let deny = format!(
            r#"{{"Effect":"Deny","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/*",
            "Condition":{{"StringNotEquals":{{"{key}":"{value}"}}}}}}"#
        );
        set(&client, &[&deny]).await;
        let part = async |upload: &str| {
            client.put(&format!("/bucket/a?partNumber=1&uploadId={upload}"), b"part").await
        };
        assert_eq!(part(&plain).await.error(), DENIED, "{key}");
        let upload = client.send(create().header(header, asked)).await.one("UploadId");
        assert_eq!(part(&upload).await.status, 200, "{key}");
    }
}

#[tokio::test]
async fn only_the_owner_replaces_a_damaged_policy() {
    let (server, client) = Server::start_with_bucket().await;
    let foreign = document(&[OPEN]).replace(":bucket", ":other");
    server.files.set_setting("bucket", Setting::Policy, Some(foreign.into())).await.unwrap();
    assert_eq!(client.put("/bucket/open/a", b"hello").await.status, 500);
    assert_eq!(anonymous(&server, "DELETE", "/bucket?policy", "").await.error(), DENIED);
    set(&client, &[OPEN]).await;
    assert_eq!(client.put("/bucket/open/a", b"hello").await.status, 200);
}

#[tokio::test]
async fn a_small_put_is_judged_by_the_settings_of_the_moment() {
    let (server, client) = Server::start_with_bucket().await;
    let anybody_writes = r#"{"Effect":"Allow","Principal":"*","Action":"s3:PutObject",
        "Resource":"arn:aws:s3:::bucket/*"}"#;
    assert_eq!(anonymous(&server, "PUT", "/bucket/a", "1").await.error(), DENIED);
    client.put("/bucket/a", b"0").await;
    set(&client, &[anybody_writes]).await;
    for text in ["1", "2"] {
        assert_eq!(anonymous(&server, "PUT", "/bucket/a", text).await.status, 200);
    }
    set(&client, &[OPEN]).await;
    assert_eq!(anonymous(&server, "PUT", "/bucket/a", "3").await.error(), DENIED);
    assert_eq!(client.get("/bucket/a").await.text(), "2");

    client.put("/bucket/a", b"4").await;
    let encryption = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
        <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
        </ServerSideEncryptionConfiguration>";
    assert_eq!(client.put("/bucket?encryption", encryption.as_bytes()).await.status, 200);
    let put = client.put("/bucket/a", b"5").await;
    assert_eq!(put.header("x-amz-server-side-encryption"), Some("AES256"));
    assert_eq!(client.get("/bucket/a").await.text(), "5");
}
