//! What S3 takes and the library beneath does not.

use s3s::crypto::{Checksum as _, Md5};

use crate::client::{Reply, Request, exchange};
use crate::objects::base64;
use crate::server::Server;

/// Sends a body to a presigned URL, as a program does that knows nothing but the URL.
async fn upload(server: &Server, url: &str, body: &str) -> Reply {
    let request = format!(
        "PUT {url} HTTP/1.1\r\nhost: {}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        server.address,
        body.len()
    );
    exchange(server.address, request.as_bytes(), false).await.unwrap()
}

#[tokio::test]
async fn a_presigned_url_says_what_the_object_is() {
    let server = Server::start().await;
    let client = server.client();
    let locked = Request::new("PUT", "/bucket").header("x-amz-bucket-object-lock-enabled", "true");
    assert_eq!(client.send(locked).await.status, 200);
    let url = |more: &str| client.presign_saying("PUT", "/bucket/key", 60, more);
    let said = url(
        "&x-amz-meta-shelf=north%207&x-amz-object-lock-legal-hold=ON&x-amz-tagging=shelf%3D7%26a%3Db",
    );
    assert_eq!(upload(&server, &said, "hello").await.status, 200);
    let head = client.head("/bucket/key").await;
    assert_eq!(head.header("x-amz-meta-shelf"), Some("north 7"));
    assert_eq!(head.header("x-amz-object-lock-legal-hold"), Some("ON"));
    assert_eq!(client.get("/bucket/key?tagging").await.all("Key"), ["shelf", "a"]);

    // The checksum of no bytes is what programs write that do not know them yet.
    let unknown = url("&x-amz-checksum-crc32=AAAAAA%3D%3D&x-amz-sdk-checksum-algorithm=CRC32");
    assert_eq!(upload(&server, &unknown, "hello").await.status, 200);
    let checksum = crate::checksums::crc32(b"hello").replace('=', "%3D");
    let known = url(&format!("&x-amz-checksum-crc32={checksum}"));
    assert_eq!(upload(&server, &known, "other").await.error(), (400, "BadDigest"));
    assert_eq!(upload(&server, &known, "hello").await.status, 200);
    let copied =
        client.presign_saying("PUT", "/bucket/copy", 60, "&x-amz-copy-source=bucket%2Fkey");
    assert_eq!(upload(&server, &copied, "").await.status, 200);
    assert_eq!(client.get("/bucket/copy").await.text(), "hello");

    // It is refused like a header, and is as little to be changed.
    let encrypted = url("&x-amz-server-side-encryption=aws%3Akms%3Adsse");
    assert_eq!(upload(&server, &encrypted, "x").await.error(), (501, "NotImplemented"));
    let changed = said.replace("north", "south");
    assert_eq!(upload(&server, &changed, "x").await.error().1, "SignatureDoesNotMatch");
}

#[tokio::test]
async fn repeated_headers_are_lists() {
    let (server, client) = Server::start_with_bucket().await;
    let put = Request::new("PUT", "/bucket/key")
        .header("content-encoding", "gzip,aws-chunked")
        .unsigned_header("cache-control", "no-cache")
        .unsigned_header("cache-control", "max-age=0");
    // A signature covers the values as one.
    let (head, body) = client.sign(put.body("hello"));
    let head = head.replace("gzip,aws-chunked", "gzip\r\ncontent-encoding: aws-chunked");
    let reply = exchange(server.address, &[head.as_bytes(), &body].concat(), false).await.unwrap();
    assert_eq!(reply.status, 200, "{}", reply.text());
    let got = client.get("/bucket/key").await;
    assert_eq!(got.header("content-encoding"), Some("gzip"));
    assert_eq!(got.header("cache-control"), Some("no-cache,max-age=0"));
    let several = Request::new("GET", "/bucket/key")
        .unsigned_header("if-none-match", "\"other\"")
        .unsigned_header("if-none-match", got.header("etag").unwrap());
    assert_eq!(client.send(several).await.status, 304);
}

#[tokio::test]
async fn a_copy_source_is_read_as_a_form_is() {
    let (_server, client) = Server::start_with_bucket().await;
    for key in ["a%20b", "a%2Bb"] {
        client.put(&format!("/bucket/{key}"), key.as_bytes()).await;
    }
    let cases = [("a+b", "a%20b"), ("a%20b", "a%20b"), ("a%2Bb", "a%2Bb")];
    for (source, expected) in cases {
        let source = format!("/bucket/{source}");
        let copy = Request::new("PUT", "/bucket/copy").header("x-amz-copy-source", &source);
        assert_eq!(client.send(copy).await.status, 200);
        assert_eq!(client.get("/bucket/copy").await.text(), expected, "{source}");
    }
}

#[tokio::test]
async fn an_object_expires_as_its_owner_says() {
    let (_server, client) = Server::start_with_bucket().await;
    for said in ["0", "-1", "Fri, 1 Sep 2023 01:01:01 GMT", "Fri, 01 Sep 2023 01:01:01 GMT"] {
        let put = Request::new("PUT", "/bucket/key").header("expires", said).body("x");
        assert_eq!(client.send(put).await.status, 200, "{said}");
        assert_eq!(client.get("/bucket/key").await.header("expires"), Some(said));
        assert_eq!(client.head("/bucket/key").await.header("expires"), Some(said));
    }
    let other = "/bucket/key?response-expires=Wed%2C%2021%20Oct%202026%2007%3A28%3A00%20GMT";
    for reply in [client.get(other).await, client.head(other).await] {
        assert_eq!(reply.header("expires"), Some("Wed, 21 Oct 2026 07:28:00 GMT"));
    }
}

#[tokio::test]
async fn a_download_has_the_name_that_its_owner_gave() {
    let (_server, client) = Server::start_with_bucket().await;
    let said = "attachment; filename=\"grün 本.txt\"";
    let put = Request::new("PUT", "/bucket/key").header("content-disposition", said).body("x");
    assert_eq!(client.send(put).await.status, 200);
    assert_eq!(client.get("/bucket/key").await.header("content-disposition"), Some(said));
    assert_eq!(client.head("/bucket/key").await.header("content-disposition"), Some(said));
    let renamed = "/bucket/key?response-content-disposition=inline%3B%20filename%3D%C3%BC";
    for reply in [client.get(renamed).await, client.head(renamed).await] {
        assert_eq!(reply.header("content-disposition"), Some("inline; filename=ü"));
    }
    let two_lines = client.get("/bucket/key?response-content-type=a%0Ab").await;
    assert_eq!(two_lines.error(), (400, "InvalidRequest"));
}

#[tokio::test]
async fn documents_are_read_however_they_are_written() {
    let (_server, client) = Server::start_with_bucket().await;
    for key in ["a%26b", "ab"] {
        client.put(&format!("/bucket/{key}"), b"x").await;
    }
    let body = "<Delete><Object><Key>a<![CDATA[&]]>b</Key></Object></Delete>";
    let md5 = base64(&Md5::checksum(body.as_bytes()));
    let delete = Request::new("POST", "/bucket?delete").body(body).header("content-md5", &md5);
    assert_eq!(client.send(delete).await.one("Key"), "a&amp;b");
    assert_eq!(client.get("/bucket?list-type=2").await.all("Key"), ["ab"]);
}
