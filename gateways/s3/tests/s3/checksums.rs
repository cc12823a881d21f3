use s3s::crypto::{Checksum as _, Crc32, Crc64Nvme, Md5, Sha1, Sha256};

use crate::client::{Payload, Request};
use crate::multipart::{complete_body, start};
use crate::objects::base64;
use crate::server::Server;

const BODY: &[u8] = b"the quick brown fox";

fn put() -> Request {
    Request::new("PUT", "/bucket/key").body(BODY)
}

/// As the header has it.
pub(crate) fn crc32(bytes: &[u8]) -> String {
    base64(&Crc32::checksum(bytes))
}

#[tokio::test]
async fn content_md5_is_verified_before_anything_is_visible() {
    let (_server, client) = Server::start_with_bucket().await;
    let wrong = client.send(put().header("content-md5", &base64(&Md5::checksum(b"x")))).await;
    assert_eq!(wrong.error(), (400, "BadDigest"));
    let malformed = client.send(put().header("content-md5", "AAAA")).await;
    assert_eq!(malformed.error(), (400, "InvalidDigest"));
    assert_eq!(client.head("/bucket/key").await.status, 404);
    let right = client.send(put().header("content-md5", &base64(&Md5::checksum(BODY)))).await;
    assert_eq!(right.status, 200);
}

#[tokio::test]
async fn settings_are_what_their_digests_say() {
    let (_server, client) = Server::start_with_bucket().await;
    client.put("/bucket/key", BODY).await;
    let tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    for path in ["/bucket?tagging", "/bucket/key?tagging"] {
        let put = || Request::new("PUT", path).body(tags);
        let wrong = put().header("content-md5", &base64(&Md5::checksum(b"x")));
        assert_eq!(client.send(wrong).await.error(), (400, "BadDigest"), "{path}");
        let wrong = put().header("x-amz-checksum-crc32", &crc32(b"x"));
        assert_eq!(client.send(wrong).await.error(), (400, "BadDigest"), "{path}");
        let right = put().header("x-amz-checksum-crc32", &crc32(tags.as_bytes()));
        assert!(client.send(right).await.status < 300, "{path}");
        assert_eq!(client.get(path).await.one("Key"), "a");
    }
}

#[tokio::test]
async fn checksums_are_verified_kept_and_returned_on_request() {
    let (_server, client) = Server::start_with_bucket().await;
    let cases = [
        ("x-amz-checksum-crc32", base64(&Crc32::checksum(BODY))),
        ("x-amz-checksum-crc64nvme", base64(&Crc64Nvme::checksum(BODY))),
        ("x-amz-checksum-sha1", base64(&Sha1::checksum(BODY))),
        ("x-amz-checksum-sha256", base64(&Sha256::checksum(BODY))),
    ];
    for (name, value) in &cases {
        let stored = client.send(put().header(name, value)).await;
        assert_eq!((stored.status, stored.header(name)), (200, Some(value.as_str())));
        let get = Request::new("GET", "/bucket/key").header("x-amz-checksum-mode", "ENABLED");
        let got = client.send(get).await;
        assert_eq!(got.header(name), Some(value.as_str()));
        assert_eq!(got.header("x-amz-checksum-type"), Some("FULL_OBJECT"));
        assert_eq!(client.get("/bucket/key").await.header(name), None);
        assert_eq!(client.delete("/bucket/key").await.status, 204);
    }
    let wrong = client.send(put().header("x-amz-checksum-crc32", "AAAAAA==")).await;
    assert_eq!(wrong.error(), (400, "BadDigest"));
    let malformed = client.send(put().header("x-amz-checksum-crc32", "AAAA")).await;
    assert_eq!(malformed.error(), (400, "InvalidRequest"));
    let two = put().header(cases[0].0, &cases[0].1).header(cases[2].0, &cases[2].1);
    assert_eq!(client.send(two).await.error(), (400, "InvalidRequest"));
    assert_eq!(client.head("/bucket/key").await.status, 404);
}

/// The values are those that the common runtime of Amazon's SDKs computes.
#[tokio::test]
async fn newer_checksums_are_verified_kept_and_returned() {
    let (_server, client) = Server::start_with_bucket().await;
    let cases = [
        ("md5", "MPPJPkZDbetYunCBao7BJA=="),
        (
            "sha512",
            "2dOA8puXrWodkumH2D+loCZTMB4QBt0rzVGvpZqRR+nK7a+JUhq8DwtoKtzUf7USuDQ8g0oy8yb+m+8AVCzohw==",
        ),
        ("xxhash64", "FQAY1BwxsZM="),
        ("xxhash3", "cOw2djbucHk="),
        ("xxhash128", "KDDpximdD/mrLsTPfo2F0g=="),
    ];
    for (name, value) in cases {
        let header = format!("x-amz-checksum-{name}");
        let element = format!("Checksum{}", name.to_uppercase());
        let wrong = client.send(put().body("other").header(&header, value)).await;
        assert_eq!(wrong.error(), (400, "BadDigest"), "{name}");
        let payload = Payload::UnsignedTrailer(10, Some((header.clone().leak(), value.to_owned())));
        for request in [put().header(&header, value), put().payload(payload)] {
            let stored = client.send(request).await;
            assert_eq!((stored.status, stored.header(&header)), (200, Some(value)), "{name}");
            assert_eq!(stored.header("x-amz-checksum-sha256"), None);
        }
        let head = Request::new("HEAD", "/bucket/key").header("x-amz-checksum-mode", "ENABLED");
        assert_eq!(client.send(head).await.header(&header), Some(value));
        let get = Request::new("GET", "/bucket/key?attributes");
        let described = client.send(get.header("x-amz-object-attributes", "Checksum")).await;
        assert_eq!(described.one(&element), value);

        let create = Request::new("POST", "/bucket/parts?uploads");
        let create = create.header("x-amz-checksum-algorithm", &name.to_uppercase());
        let upload = start(&client, create).await;
        let path = format!("/bucket/parts?partNumber=1&uploadId={upload}");
        let part = client.send(Request::new("PUT", &path).body(BODY).header(&header, value)).await;
        let listed = client.get(&format!("/bucket/parts?uploadId={upload}")).await;
        assert_eq!(listed.one(&element), value);
        let complete = async |value: &str| {
            let etag = format!("</ETag><{element}>{value}</{element}>");
            let body = complete_body(&[(1, part.header("etag").unwrap())]);
            client
                .post(&format!("/bucket/parts?uploadId={upload}"), &body.replace("</ETag>", &etag))
                .await
        };
        assert_eq!(complete("AAAA").await.error(), (400, "InvalidPart"), "{name}");
        let done = complete(value).await;
        assert_eq!(done.status, 200, "{}", done.text());
        assert!(done.one(&element).ends_with("=-1"), "{}", done.text());
        assert_eq!(done.one("ChecksumType"), "COMPOSITE");
    }
}

#[tokio::test]
async fn trailing_checksums_are_verified() {
    let (_server, client) = Server::start_with_bucket().await;
    let bytes: Vec<u8> = (0..2_500_000u32).map(|n| (n >> 5) as u8).collect();
    let value = base64(&Crc32::checksum(&bytes));
    let put = |chunk, trailer| {
        let payload = Payload::UnsignedTrailer(chunk, trailer);
        Request::new("PUT", "/bucket/key").body(&bytes).payload(payload)
    };
    let name = "x-amz-checksum-crc32";
    let wrong = client.send(put(65_536, Some((name, "AAAAAA==".to_owned())))).await;
    assert_eq!(wrong.error(), (400, "BadDigest"));
    let missing = client.send(put(65_536, None)).await;
    assert_eq!(missing.error(), (400, "MalformedTrailerError"));
    assert_eq!(client.head("/bucket/key").await.status, 404);
    for chunk in [1000, 65_536, bytes.len()] {
        let stored = client.send(put(chunk, Some((name, value.clone())))).await;
        assert_eq!((stored.status, stored.header(name)), (200, Some(value.as_str())));
        let got = client.get("/bucket/key").await;
        assert!(got.body == bytes);
        assert_eq!(got.header("content-encoding"), None);
    }
}

#[tokio::test]
async fn multipart_objects_have_the_checksum_of_their_parts() {
    let (_server, client) = Server::start_with_bucket().await;
    let (one, two) = (vec![1; 5 << 20], b"end".to_vec());
    let whole = [one.clone(), two.clone()].concat();
    let crcs = [Crc32::checksum(&one), Crc32::checksum(&two)];
    let composite = format!("{}-2", base64(&Crc32::checksum(&crcs.concat())));
    let full = base64(&Crc32::checksum(&whole));
    for (kind, expected) in [("COMPOSITE", composite), ("FULL_OBJECT", full)] {
        let create = Request::new("POST", "/bucket/key?uploads")
            .header("x-amz-checksum-algorithm", "CRC32")
            .header("x-amz-checksum-type", kind);
        let upload = start(&client, create).await;
        let mut etags = Vec::new();
        for (number, bytes) in [(1, &one), (2, &two)] {
            let path = format!("/bucket/key?partNumber={number}&uploadId={upload}");
            let part = Request::new("PUT", &path).body(bytes);
            let part = part.header("x-amz-checksum-crc32", &base64(&Crc32::checksum(bytes)));
            etags.push(client.send(part).await.header("etag").unwrap().to_owned());
        }
        let body = complete_body(&[(1, &etags[0]), (2, &etags[1])]);
        let complete = |checksum: &str| {
            let request = Request::new("POST", &format!("/bucket/key?uploadId={upload}"));
            request.body(&body).header("x-amz-checksum-crc32", checksum)
        };
        let wrong = client.send(complete("AAAAAA==")).await;
        assert_eq!(wrong.error(), (400, "BadDigest"));
        let other = format!("{}-3", expected.trim_end_matches("-2"));
        assert_eq!(client.send(complete(&other)).await.error().1, "BadDigest");
        let done = client.send(complete(&expected)).await;
        assert_eq!(done.status, 200, "{}", done.text());
        assert_eq!(done.one("ChecksumCRC32"), expected);
        let head = Request::new("HEAD", "/bucket/key").header("x-amz-checksum-mode", "ENABLED");
        let head = client.send(head).await;
        assert_eq!(head.header("x-amz-checksum-crc32"), Some(expected.as_str()));
        assert_eq!(head.header("x-amz-checksum-type"), Some(kind));
    }
    let create = Request::new("POST", "/bucket/key?uploads")
        .header("x-amz-checksum-algorithm", "SHA1")
        .header("x-amz-checksum-type", "FULL_OBJECT");
    assert_eq!(client.send(create).await.error(), (400, "InvalidRequest"));
}

#[tokio::test]
async fn an_upload_gets_its_checksum_and_tells_it_at_each_completion() {
    let (_server, client) = Server::start_with_bucket().await;
    let create =
        Request::new("POST", "/bucket/key?uploads").header("x-amz-checksum-algorithm", "SHA1");
    let path = format!("/bucket/key?uploadId={}", client.send(create).await.one("UploadId"));
    let part = || Request::new("PUT", &format!("{path}&partNumber=1")).body("123456789");
    for (name, value) in
        [("x-amz-checksum-crc32", "y/Q5Jg=="), ("x-amz-sdk-checksum-algorithm", "SHA1")]
    {
        assert_eq!(client.send(part().header(name, value)).await.error(), (400, "InvalidRequest"));
    }
    let stored = client.send(part()).await;
    let part = format!("<PartNumber>1</PartNumber><ETag>{}</ETag>", stored.header("etag").unwrap());
    let parts = format!("<CompleteMultipartUpload><Part>{part}</Part></CompleteMultipartUpload>");
    let first = client.post(&path, &parts).await;
    assert!(first.one("ChecksumSHA1").ends_with("-1"));
    assert_eq!(client.post(&path, &parts).await.text(), first.text());
}

#[tokio::test]
async fn an_empty_content_md5_is_refused() {
    let (_server, client) = Server::start_with_bucket().await;
    let put = Request::new("PUT", "/bucket/key").header("content-md5", "").body("x");
    assert_eq!(client.send(put).await.error(), (400, "InvalidDigest"));
    assert_eq!(client.head("/bucket/key").await.status, 404);
}

/// As boto3 sends them over TLS, and other SDKs with `x-amz-content-sha256`.
#[tokio::test]
async fn anonymous_uploads_may_have_their_checksum_in_a_trailer() {
    let (server, client) = Server::start_with_bucket().await;
    let open = r#"{"Effect":"Allow","Principal":"*","Action":"s3:PutObject",
        "Resource":"arn:aws:s3:::bucket/*"}"#;
    crate::policies::set(&client, &[open]).await;
    let put = async |path: &str, more: &str, checksum: &str| {
        let body = format!("5\r\nhello\r\n0\r\nx-amz-checksum-crc32:{checksum}\r\n\r\n");
        let request = format!(
            "PUT {path} HTTP/1.1\r\nhost: {}\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\
             content-encoding: aws-chunked\r\nx-amz-trailer: x-amz-checksum-crc32\r\n\
             x-amz-decoded-content-length: 5\r\n{more}\r\n{:x}\r\n{body}\r\n0\r\n\r\n",
            server.address,
            body.len()
        );
        crate::client::exchange(server.address, request.as_bytes(), false).await.unwrap()
    };
    let upload =
        Request::new("POST", "/bucket/b?uploads").header("x-amz-checksum-algorithm", "CRC32");
    let part =
        format!("/bucket/b?partNumber=1&uploadId={}", client.send(upload).await.one("UploadId"));
    for more in ["", "x-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER\r\n"] {
        for path in ["/bucket/a", &part] {
            assert_eq!(put(path, more, "AAAAAA==").await.error(), (400, "BadDigest"));
            let stored = put(path, more, "NhCmhg==").await;
            assert_eq!(stored.status, 200, "{}", stored.text());
        }
        let got = client.get("/bucket/a").await;
        assert_eq!(got.text(), "hello");
        assert_eq!(got.header("content-encoding"), None);
    }
}
