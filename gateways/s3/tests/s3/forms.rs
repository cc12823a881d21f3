//! Uploads by HTML form, as browsers send them.

use crate::client::{Client, Reply, exchange, hex};
use crate::server::Server;
use s3s::crypto::{Checksum as _, Md5};

const LATER: &str = "2100-01-01T00:00:00Z";
const KEY: &str = r#"{"bucket":"bucket"},["starts-with","$key","in/"]"#;

/// Sends a form with these fields, and behind them a file and a field more.
async fn post(server: &Server, fields: &[(String, String)], file: &[u8]) -> Reply {
    let mut body = Vec::new();
    for (name, value) in fields {
        let field =
            format!("--edge\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n");
        body.extend_from_slice(field.as_bytes());
    }
    body.extend_from_slice(
        b"--edge\r\nContent-Disposition: form-data; name=\"file\"; filename=\"C:\\\\a b.txt\"\r\n\
          Content-Type: text/plain\r\n\r\n",
    );
    body.extend_from_slice(file);
    body.extend_from_slice(
        b"\r\n--edge\r\nContent-Disposition: form-data; name=\"submit\"\r\n\r\nUpload\r\n--edge--\r\n",
    );
    let head = format!(
        "POST /bucket HTTP/1.1\r\nhost: {}\r\nconnection: close\r\ncontent-length: {}\r\n\
         content-type: multipart/form-data; boundary=edge\r\n\r\n",
        server.address,
        body.len()
    );
    exchange(server.address, &[head.as_bytes(), &body].concat(), false).await.unwrap()
}

/// Signed fields, and more.
fn form(client: &Client, conditions: &str, more: &[(&str, &str)]) -> Vec<(String, String)> {
    let mut fields = client.sign_form(LATER, conditions);
    fields.extend(more.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    fields
}

#[tokio::test]
async fn a_browser_stores_what_the_policy_allows() {
    let (server, client) = Server::start_with_bucket().await;
    let conditions = format!(
        r#"{KEY},{{"acl":"private"}},["starts-with","$Content-Type","text/"],
        ["eq","$x-amz-meta-colour","blue"],["starts-with","$tagging",""],
        ["content-length-range",0,4000000]"#
    );
    let more = [
        ("key", "in/${filename}"),
        ("acl", "private"),
        ("Content-Type", "text/x-form"),
        ("x-amz-meta-colour", "blue"),
        (
            "tagging",
            "<Tagging><TagSet><Tag><Key>a</Key><Value>b c</Value></Tag></TagSet></Tagging>",
        ),
    ];
    let bytes: Vec<u8> = (0..3_000_000u32).map(|n| (n.wrapping_mul(n) >> 9) as u8).collect();
    let stored = post(&server, &form(&client, &conditions, &more), &bytes).await;
    assert_eq!((stored.status, stored.body.len()), (204, 0), "{}", stored.text());
    let etag = format!("\"{}\"", hex(&Md5::checksum(&bytes)));
    assert_eq!(stored.header("etag"), Some(etag.as_str()));
    let place = format!("http://{}/bucket/in/a%20b.txt", server.address);
    assert_eq!(stored.header("location"), Some(place.as_str()));
    let got = client.get("/bucket/in/a%20b.txt").await;
    assert!(got.body == bytes);
    assert_eq!(got.header("content-type"), Some("text/x-form"));
    assert_eq!(got.header("x-amz-meta-colour"), Some("blue"));
    assert_eq!(client.get("/bucket/in/a%20b.txt?tagging").await.one("Value"), "b c");
}

#[tokio::test]
async fn a_form_says_what_its_answer_is() {
    let (server, client) = Server::start_with_bucket().await;
    let conditions = format!(
        r#"{KEY},["starts-with","$success_action_status",""],
        ["starts-with","$success_action_redirect",""]"#
    );
    let send = async |action: &[(&str, &str)]| {
        let more = [&[("key", "in/a&b")], action].concat();
        post(&server, &form(&client, &conditions, &more), b"x").await
    };
    for (status, expected) in [("200", 200), ("201", 201), ("204", 204), ("nonsense", 204)] {
        let stored = send(&[("success_action_status", status)]).await;
        assert_eq!(stored.status, expected, "{status}: {}", stored.text());
    }
    let created = send(&[("success_action_status", "201")]).await;
    assert_eq!((created.one("Bucket"), created.one("Key")), ("bucket".into(), "in/a&amp;b".into()));
    assert!(created.one("Location").ends_with("/bucket/in/a%26b"));
    let redirected = send(&[("success_action_redirect", "http://shop.example/done?x=1")]).await;
    assert_eq!(redirected.status, 303);
    let there = "http://shop.example/done?x=1&bucket=bucket&key=in%2Fa%26b&etag=%22";
    assert!(redirected.header("location").unwrap().starts_with(there));
    assert_eq!(send(&[("success_action_redirect", "not a URL")]).await.status, 204);
}

#[tokio::test]
async fn what_the_policy_does_not_allow_is_not_stored() {
    let (server, client) = Server::start_with_bucket().await;
    let denied = (403, "AccessDenied");
    let key = [("key", "in/a")];
    let cases = [
        (form(&client, KEY, &[("key", "out/a")]), "AccessDenied"),
        (form(&client, KEY, &[("key", "in/a"), ("acl", "private")]), "AccessDenied"),
        (form(&client, r#"{"bucket":"other"},["starts-with","$key",""]"#, &key), "AccessDenied"),
        (form(&client, &format!(r#"{KEY},["content-length-range",0,4]"#), &key), "EntityTooLarge"),
        (form(&client, &format!(r#"{KEY},["content-length-range",6,9]"#), &key), "EntityTooSmall"),
        (form(&client, KEY, &[]), "InvalidArgument"),
        (form(&client, KEY, &[("key", "in/a"), ("key", "in/b")]), "InvalidArgument"),
        (form(&client, "nonsense", &key), "InvalidPolicyDocument"),
    ];
    for (fields, code) in cases {
        assert_eq!(post(&server, &fields, b"12345").await.error().1, code, "{fields:?}");
    }
    let mut expired = client.sign_form("2020-01-01T00:00:00Z", KEY);
    expired.push(("key".to_owned(), "in/a".to_owned()));
    assert_eq!(post(&server, &expired, b"x").await.error(), denied);
    let unsigned = [("key".to_owned(), "in/a".to_owned())];
    assert_eq!(post(&server, &unsigned, b"x").await.error(), denied);
    let forger = Client::new(server.address, "onefold", "guessed-secret");
    let forged = post(&server, &form(&forger, KEY, &key), b"x").await;
    assert_eq!(forged.error(), (403, "SignatureDoesNotMatch"));
    // A field never becomes a header that does something else.
    let source = format!(r#"{KEY},["starts-with","$x-amz-copy-source",""]"#);
    let copying = form(&client, &source, &[("key", "in/a"), ("x-amz-copy-source", "/bucket/b")]);
    assert_eq!(post(&server, &copying, b"x").await.status, 501);
    assert!(client.get("/bucket").await.all("Key").is_empty());
}

#[tokio::test]
async fn forms_that_are_none_are_refused() {
    let (server, client) = Server::start_with_bucket().await;
    let many = form(&client, KEY, &[("key", "in/a"), ("x-ignore-a", &"v".repeat(300_000))]);
    let refused = post(&server, &many, b"x").await;
    assert_eq!(refused.error(), (400, "MaxPostPreDataLengthExceededError"));
    for (kind, path, body, code) in [
        ("multipart/form-data", "/bucket", "", "MalformedPOSTRequest"),
        ("multipart/form-data; boundary=a", "/bucket", "--a\r\n\r\n", "MalformedPOSTRequest"),
        ("multipart/form-data; boundary=a", "/bucket", "--a--\r\n", "InvalidArgument"),
        ("multipart/form-data; boundary=a", "/", "--a--\r\n", "MethodNotAllowed"),
        ("multipart/form-data; boundary=a", "/bucket/key", "--a--\r\n", "MethodNotAllowed"),
    ] {
        let request = format!(
            "POST {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-type: {kind}\r\n\
             content-length: {}\r\n\r\n{body}",
            body.len()
        );
        let refused = exchange(server.address, request.as_bytes(), false).await.unwrap();
        assert_eq!(refused.error().1, code, "{kind} {path}");
    }
}

#[tokio::test]
async fn only_a_signed_policy_has_to_name_its_bucket() {
    let (server, client) = Server::start_with_bucket().await;
    let signed = form(&client, r#"{"key":"a"}"#, &[("key", "a"), ("bucket", "bucket")]);
    assert_eq!(post(&server, &signed, b"x").await.error(), (403, "AccessDenied"));
    let mut unsigned = signed;
    unsigned.retain(|(name, _)| name != "X-Amz-Signature");
    assert_eq!(post(&server, &unsigned, b"x").await.error(), (400, "InvalidArgument"));

    let open = r#"{"Effect":"Allow","Principal":"*","Action":"s3:PutObject",
        "Resource":"arn:aws:s3:::bucket/*"}"#;
    crate::policies::set(&client, &[open]).await;
    assert_eq!(post(&server, &unsigned, b"x").await.status, 204);
}
