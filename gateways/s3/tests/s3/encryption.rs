//! Server-side encryption.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::TryStreamExt;
use onefold_files::{Content, FileInfo};
use s3s::crypto::{Checksum as _, Md5, Sha1, Sha256};

use crate::client::{Request, hex};
use crate::server::Server;

const SSE: &str = "x-amz-server-side-encryption";
const OF_SOURCE: &str = "x-amz-copy-source-server-side-encryption";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Plain,
    Managed,
    Customer(u8),
}
use Kind::*;

impl Kind {
    fn with_key(self, request: Request, prefix: &str) -> Request {
        let Customer(byte) = self else { return request };
        request
            .header(&format!("{prefix}-customer-algorithm"), "AES256")
            .header(&format!("{prefix}-customer-key"), &STANDARD.encode([byte; 32]))
            .header(
                &format!("{prefix}-customer-key-md5"),
                &STANDARD.encode(Md5::checksum(&[byte; 32])),
            )
    }

    fn using(self, method: &'static str, path: &str) -> Request {
        self.with_key(Request::new(method, path), SSE)
    }

    fn creating(self, method: &'static str, path: &str) -> Request {
        if self == Managed {
            Request::new(method, path).header(SSE, "AES256")
        } else {
            self.using(method, path)
        }
    }
}

fn text(bytes: usize) -> Vec<u8> {
    (0..).flat_map(|it: u32| format!("secret{it}").into_bytes()).take(bytes).collect()
}

async fn is_stored_plain(server: &Server, key: &str) -> bool {
    let open = onefold_files::Request::Open { bucket: "bucket".to_owned(), key: key.to_owned() };
    let (info, content): (FileInfo, Content) =
        server.files.call(open).await.unwrap().try_into().unwrap();
    let pieces: Vec<_> =
        server.files.source(content).unwrap().read(0..info.size).try_collect().await.unwrap();
    pieces.concat().windows(6).any(|it| it == b"secret")
}

#[tokio::test]
async fn objects_of_every_size_are_stored_encrypted_and_read_in_any_range() {
    let (server, client) = Server::start_with_bucket().await;
    for kind in [Managed, Customer(1)] {
        for size in [0, 7, 16, 17, 4096, 4097, 4113, (1 << 20) + 5000] {
            let body = text(size);
            let put = client.send(kind.creating("PUT", "/bucket/a").body(&body)).await;
            assert_eq!((put.status, put.header(SSE).is_some()), (200, kind == Managed));
            assert_eq!(
                put.header("etag").unwrap().contains(&hex(&Md5::checksum(&body))),
                kind == Managed || size == 0
            );
            assert!(!is_stored_plain(&server, "a").await);
            assert!(client.send(kind.using("GET", "/bucket/a")).await.body == body);
            for from in [0, 5, 4095, 4096, (1 << 20) - 3].into_iter().filter(|it| *it < size) {
                let range = kind
                    .using("GET", "/bucket/a")
                    .header("range", &format!("bytes={from}-{}", from + 9));
                assert_eq!(client.send(range).await.body, body[from..size.min(from + 10)]);
            }
        }
    }
    assert_eq!(client.get("/bucket/a").await.error(), (400, "InvalidRequest"));
    assert_eq!(client.send(Customer(2).using("HEAD", "/bucket/a")).await.status, 403);
    assert!(server.files.open("bucket", "a").await.unwrap().read_bytes(0..9).await.is_err());
    assert!(
        server
            .files
            .call(onefold_files::Request::Truncate { file: "/bucket/a".parse().unwrap(), size: 5 })
            .await
            .is_err()
    );
}

#[tokio::test]
async fn an_encrypted_object_grows_by_appends_and_keeps_its_key() {
    let server = Server::start_on(onefold_s3::Config::default(), true).await;
    let client = server.with_bucket().await;
    let body = text(3 << 20);
    let append = |kind: Kind, range: std::ops::Range<usize>| {
        let put = kind.creating("PUT", "/bucket/a").body(&body[range.clone()]);
        client.send(put.header("x-amz-write-offset-bytes", &range.start.to_string()))
    };
    for first in [Plain, Managed] {
        client.send(first.creating("PUT", "/bucket/a").body(&body[..5000])).await;
        let ends = [5000, 5001, 8192, 8200, (2 << 20) + 7, body.len()];
        for (range, kind) in ends.windows(2).zip([Managed, Plain].into_iter().cycle()) {
            let appended = append(kind, range[0]..range[1]).await;
            assert_eq!((appended.status, appended.header(SSE)), (200, Some("AES256")));
            assert!(client.get("/bucket/a").await.body == body[..range[1]]);
        }
        assert!(!is_stored_plain(&server, "a").await);
    }
    let range = Request::new("GET", "/bucket/a").header("range", "bytes=4095-8200");
    assert_eq!(client.send(range).await.body, body[4095..=8200]);
    assert_eq!(append(Plain, 7..9).await.error(), (400, "InvalidWriteOffset"));
    assert_eq!(append(Customer(1), 7..9).await.status, 400);
}

#[tokio::test]
async fn parts_are_encrypted_and_copies_change_the_kind_or_the_key() {
    let (server, client) = Server::start_with_bucket().await;
    let (first, body) = ((5 << 20) + 3, text((5 << 20) + 100));
    for from in [Plain, Managed, Customer(1)] {
        let upload = client.send(from.creating("POST", "/bucket/a?uploads")).await.one("UploadId");
        let mut parts = String::new();
        for (number, bytes) in [(2, &body[..first]), (7, &body[first..])] {
            let path = format!("/bucket/a?partNumber={number}&uploadId={upload}");
            assert_ne!(client.send(Customer(9).using("PUT", &path)).await.status, 200);
            let part = client.send(from.using("PUT", &path).body(bytes)).await;
            parts += &format!(
                "<Part><PartNumber>{number}</PartNumber><ETag>{}</ETag></Part>",
                part.header("etag").unwrap()
            );
        }
        let parts = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        assert_eq!(client.post(&format!("/bucket/a?uploadId={upload}"), &parts).await.status, 200);
        for (to, directive) in [(Plain, "REPLACE"), (Managed, "COPY"), (Customer(2), "REPLACE")] {
            let copy = to
                .creating("PUT", "/bucket/b")
                .header("x-amz-copy-source", "/bucket/a")
                .header("x-amz-metadata-directive", directive);
            assert_eq!(client.send(from.with_key(copy, OF_SOURCE)).await.status, 200);
            assert_eq!(
                is_stored_plain(&server, "b").await,
                to == Plain && from != Managed,
                "{from:?} to {to:?}"
            );
            assert!(
                client.send(to.using("GET", "/bucket/b").header("range", "bytes=5000-")).await.body
                    == body[5000..]
            );
            assert_ne!(client.send(Customer(1).using("HEAD", "/bucket/b")).await.status, 200);
        }
    }
}

#[tokio::test]
async fn a_copy_gets_the_checksum_that_it_asks_for_or_else_that_of_its_source() {
    let (_server, client) = Server::start_with_bucket().await;
    let body = text((1 << 20) + 5);
    let sha1 = STANDARD.encode(Sha1::checksum(&body));
    let sha256 = STANDARD.encode(Sha256::checksum(&body));
    let checksums = async |path| {
        let head = Request::new("HEAD", path).header("x-amz-checksum-mode", "ENABLED");
        let head = client.send(head).await;
        ["x-amz-checksum-sha1", "x-amz-checksum-sha256"]
            .map(|it| head.header(it).map(str::to_owned))
    };
    for (from, to) in [(Plain, Plain), (Plain, Managed), (Managed, Managed), (Managed, Plain)] {
        let put = from.creating("PUT", "/bucket/a").header("x-amz-checksum-sha1", &sha1);
        client.send(put.body(&body)).await;
        let copy = |path| to.creating("PUT", path).header("x-amz-copy-source", "/bucket/a");
        client.send(copy("/bucket/b")).await;
        assert_eq!(checksums("/bucket/b").await, [Some(sha1.clone()), None]);
        for path in ["/bucket/b", "/bucket/a"] {
            let asking = |name| client.send(copy(path).header("x-amz-checksum-algorithm", name));
            assert_eq!(asking("ADLER32").await.error(), (400, "InvalidRequest"));
            assert_eq!(asking("SHA256").await.one("ChecksumSHA256"), sha256);
            assert_eq!(checksums(path).await, [None, Some(sha256.clone())]);
            assert!(client.get(path).await.body == body);
        }
    }
}

#[tokio::test]
async fn a_copy_that_asks_for_a_checksum_keeps_no_composite_one() {
    let (_server, client) = Server::start_with_bucket().await;
    let sha256 = STANDARD.encode(Sha256::checksum(b"text"));
    for kind in [Plain, Customer(1)] {
        let asking =
            |method, path| kind.creating(method, path).header("x-amz-checksum-algorithm", "SHA256");
        let upload = client.send(asking("POST", "/bucket/a?uploads")).await.one("UploadId");
        let path = format!("/bucket/a?uploadId={upload}");
        let part =
            client.send(kind.using("PUT", &format!("{path}&partNumber=1")).body("text")).await;
        let parts = format!(
            "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part></CompleteMultipartUpload>",
            part.header("etag").unwrap()
        );
        assert!(client.post(&path, &parts).await.one("ChecksumSHA256").ends_with("-1"));
        let copy = asking("PUT", "/bucket/b").header("x-amz-copy-source", "/bucket/a");
        client.send(kind.with_key(copy, OF_SOURCE)).await;
        let got = client
            .send(kind.using("GET", "/bucket/b").header("x-amz-checksum-mode", "ENABLED"))
            .await;
        assert_eq!(got.text(), "text");
        assert_eq!(got.header("x-amz-checksum-sha256"), (kind == Plain).then_some(&*sha256));
    }
}

#[tokio::test]
async fn a_bucket_encrypts_by_default_until_that_is_removed() {
    let (server, client) = Server::start_with_bucket().await;
    let rule = b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
                 <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
                 </ServerSideEncryptionConfiguration>";
    assert_eq!(client.put("/bucket?encryption", rule).await.status, 200);
    assert_eq!(client.get("/bucket?encryption").await.one("SSEAlgorithm"), "AES256");
    client.put("/bucket/a", b"secret").await;
    assert_eq!(client.delete("/bucket?encryption").await.status, 204);
    client.put("/bucket/b", b"secret").await;
    assert!(!is_stored_plain(&server, "a").await && is_stored_plain(&server, "b").await);
    assert_eq!(
        server.files.open("bucket", "a").await.unwrap().read_bytes(0..9).await.unwrap(),
        "secret"
    );
}
