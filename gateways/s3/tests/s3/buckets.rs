use crate::client::Request;
use crate::server::Server;
use onefold_s3::Config;

#[tokio::test]
async fn buckets_are_created_listed_and_deleted() {
    let server = Server::start().await;
    let client = server.client();
    let created = client.put("/one", b"").await;
    assert_eq!((created.status, created.header("location")), (200, Some("/one")));
    assert_eq!(client.put("/two", b"").await.status, 200);
    let listed = client.get("/").await;
    assert_eq!(listed.all("Name"), ["one", "two"]);
    assert_eq!(client.head("/one").await.status, 200);
    assert_eq!(client.head("/one").await.header("x-amz-bucket-region"), Some("us-east-1"));
    assert_eq!(client.delete("/one").await.status, 204);
    assert_eq!(client.head("/one").await.status, 404);
    assert_eq!(client.get("/").await.all("Name"), ["two"]);
}

#[tokio::test]
async fn pages_of_buckets_continue_where_they_ended() {
    let server = Server::start().await;
    let client = server.client();
    for name in ["aaa", "bbb", "ccc"] {
        client.put(&format!("/{name}"), b"").await;
    }
    let first = client.get("/?max-buckets=2").await;
    assert_eq!(first.all("Name"), ["aaa", "bbb"]);
    let token = first.one("ContinuationToken");
    let second = client.get(&format!("/?continuation-token={token}&max-buckets=2")).await;
    assert_eq!(second.all("Name"), ["ccc"]);
    assert!(second.all("ContinuationToken").is_empty());
    assert_eq!(client.get("/?prefix=b").await.all("Name"), ["bbb"]);
    assert_eq!(client.get("/?max-buckets=10000&prefix=").await.all("Name").len(), 3);
    assert!(client.get("/?bucket-region=eu-west-1").await.all("Name").is_empty());
    for limit in ["0", "10001", "-1"] {
        let refused = client.get(&format!("/?max-buckets={limit}")).await;
        assert_eq!(refused.error(), (400, "InvalidArgument"), "{limit}");
    }
}

#[tokio::test]
async fn a_bucket_is_created_with_its_tags() {
    let server = Server::start().await;
    let client = server.client();
    let create = |tags: &str| {
        let body =
            format!("<CreateBucketConfiguration><Tags>{tags}</Tags></CreateBucketConfiguration>");
        Request::new("PUT", "/bucket").body(body)
    };
    let refused = client.send(create("<Tag><Key>aws:x</Key><Value>1</Value></Tag>")).await;
    assert_eq!(refused.error(), (400, "InvalidTag"));
    assert_eq!(client.head("/bucket").await.status, 404);
    let tags = "<Tag><Key>shelf</Key><Value>7</Value></Tag><Tag><Key>a</Key><Value>b</Value></Tag>";
    assert_eq!(client.send(create(tags)).await.status, 200);
    assert_eq!(client.get("/bucket?tagging").await.all("Key"), ["shelf", "a"]);
}

#[tokio::test]
async fn errors_of_buckets_have_the_codes_of_s3() {
    let (server, client) = Server::start_with_bucket().await;
    // In the first region of S3 this is no error.
    assert_eq!(client.put("/bucket", b"").await.status, 200);
    let mut elsewhere = server.client();
    elsewhere.region = "eu-central-1".to_owned();
    let again = elsewhere.put("/bucket", b"").await;
    assert_eq!(again.error(), (409, "BucketAlreadyOwnedByYou"));
    assert_eq!(client.delete("/absent").await.error(), (404, "NoSuchBucket"));
    assert_eq!(client.get("/absent?location").await.error(), (404, "NoSuchBucket"));
    client.put("/bucket/key", b"x").await;
    assert_eq!(client.delete("/bucket").await.error(), (409, "BucketNotEmpty"));
    for name in ["UPPER", "ab", "a..b", "192.168.0.1", "xn--a", "a_b", "abc-s3alias", "-ab"] {
        let refused = client.put(&format!("/{name}"), b"").await;
        assert_eq!(refused.error(), (400, "InvalidBucketName"), "{name}");
    }
}

#[tokio::test]
async fn any_region_is_accepted_and_one_is_reported() {
    let server = Server::start().await;
    let mut client = server.client();
    client.region = "eu-central-1".to_owned();
    let body = "<CreateBucketConfiguration><LocationConstraint>eu-central-1</LocationConstraint>\
                </CreateBucketConfiguration>";
    assert_eq!(client.send(Request::new("PUT", "/bucket").body(body)).await.status, 200);
    let location = client.get("/bucket?location").await;
    assert_eq!(location.status, 200);
    assert!(location.text().contains("LocationConstraint"), "{}", location.text());
    assert!(!location.text().contains("eu-central-1"));
}

#[tokio::test]
async fn a_bucket_can_be_a_host() {
    let config = Config { domain: Some("s3.test".to_owned()), ..Config::default() };
    let server = Server::start_with(config).await;
    let by_path = server.with_bucket().await;
    let mut by_host = server.client();
    by_host.host = "bucket.s3.test:9000".to_owned();
    assert_eq!(by_host.put("/a/b", b"x").await.status, 200);
    assert_eq!(by_path.get("/bucket/a/b").await.text(), "x");
    assert_eq!(by_host.get("/?list-type=2").await.all("Key"), ["a/b"]);
    by_host.host = "s3.test:9000".to_owned();
    assert_eq!(by_host.get("/bucket/a/b").await.text(), "x");
    by_host.host = "absent.s3.test".to_owned();
    assert_eq!(by_host.get("/a/b").await.error(), (404, "NoSuchBucket"));
}

#[tokio::test]
async fn a_subresource_is_never_taken_for_the_whole() {
    let (_server, client) = Server::start_with_bucket().await;
    for path in ["/bucket?versioning", "/bucket?logging", "/bucket?abac"] {
        let refused = client.delete(path).await;
        assert_eq!(refused.error(), (405, "MethodNotAllowed"), "{path}");
    }
    assert_eq!(client.head("/bucket").await.status, 200);
    client.put("/bucket/key", b"x").await;
    for query in ["encryption", "renameObject", "acl=&x=1"] {
        let path = format!("/bucket/key?{query}");
        assert_eq!(client.delete(&path).await.status, 405, "{query}");
    }
    assert_eq!(client.put("/bucket/key?encryption", b"<Xml/>").await.status, 501);
    assert_eq!(client.get("/bucket/key").await.text(), "x");
}

#[tokio::test]
async fn lists_of_access_are_what_they_are_when_the_owner_owns_all() {
    let (_server, client) = Server::start_with_bucket().await;
    client.put("/bucket/key", b"").await;
    for path in ["/bucket?acl", "/bucket/key?acl"] {
        let acl = client.get(path).await;
        assert_eq!((acl.status, acl.one("Permission")), (200, "FULL_CONTROL".to_owned()));
        // What was read can be written back, and nothing else.
        assert_eq!(client.put(path, &acl.body).await.status, 200, "{path}");
        let other = acl.text().replace("<ID>onefold", "<ID>somebody");
        let refused = client.put(path, other.as_bytes()).await;
        assert_eq!(refused.error(), (400, "AccessControlListNotSupported"), "{path}");
        for (acl, status) in [("private", 200), ("public-read", 400)] {
            let put = Request::new("PUT", path).header("x-amz-acl", acl);
            assert_eq!(client.send(put).await.status, status, "{path} {acl}");
        }
    }
    let absent = client.get("/bucket/absent?acl").await;
    assert_eq!(absent.error(), (404, "NoSuchKey"));
}

#[tokio::test]
async fn a_bucket_without_versions_says_so() {
    let (_server, client) = Server::start_with_bucket().await;
    let versioning = client.get("/bucket?versioning").await;
    assert_eq!(versioning.status, 200);
    assert!(!versioning.text().contains("Status"), "{}", versioning.text());
    let absent = client.get("/absent?versioning").await;
    assert_eq!(absent.error(), (404, "NoSuchBucket"));
}
