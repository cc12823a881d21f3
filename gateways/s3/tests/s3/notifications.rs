//! The notification configuration, and listeners. The tests of the program cover delivery.

use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_s3::{Config, DestinationError, Destinations};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;

use crate::client::{Client, Request};
use crate::server::Server;

const CONFIGURATION: &str = "/bucket?notification";
const ARN: &str = "arn:minio:sqs::hook:webhook";
const CREATED: &str = "<Event>s3:ObjectCreated:*</Event>";
const LISTEN: &str = "/bucket?events=s3%3AObjectAccessed%3A%2A&events=s3%3AObjectCreated%3A%2A&events=s3%3AObjectRemoved%3A%2A";

#[derive(Debug)]
struct Hooks;

impl Destinations for Hooks {
    fn check<'a>(
        &'a self,
        name: &'a str,
        _: &'a str,
    ) -> BoxFuture<'a, Result<(), DestinationError>> {
        Box::pin(
            async move { name.starts_with("hook").then_some(()).ok_or(DestinationError::Unknown) },
        )
    }
}

fn queue(arn: &str, rest: &str) -> String {
    format!("<QueueConfiguration><Queue>{arn}</Queue>{rest}</QueueConfiguration>")
}

fn filtered(conditions: &[(&str, &str)]) -> String {
    let mut rules = String::new();
    for (name, value) in conditions {
        rules += &format!("<FilterRule><Name>{name}</Name><Value>{value}</Value></FilterRule>");
    }
    queue(ARN, &format!("{CREATED}<Filter><S3Key>{rules}</S3Key></Filter>"))
}

#[tokio::test]
async fn a_configuration_is_checked_and_each_of_its_webhooks_has_a_reader() {
    let config = Config { destinations: Some(Arc::new(Hooks)), ..Config::default() };
    let server = Server::start_with(config).await;
    let client = server.with_bucket().await;
    let put = async |queues: &str| {
        let document = format!("<NotificationConfiguration>{queues}</NotificationConfiguration>");
        client.put(CONFIGURATION, document.as_bytes()).await
    };
    let readers = async || {
        let readers = server.files.journal_readers("bucket").await.unwrap();
        Vec::from_iter(readers.into_iter().map(|reader| (reader.name, reader.rows_behind)))
    };
    let first = filtered(&[("Prefix", "a &lt;/"), ("suffix", ".jpg")]);
    assert_eq!(put(&first).await.status, 200);
    client.put("/bucket/key", b"x").await;
    let second = queue("arn:aws:sqs:eu-west-1:123456789012:hook2", &format!("<Id>b</Id>{CREATED}"));
    assert_eq!(put(&(first + &second)).await.status, 200);
    assert_eq!(readers().await, [("webhook/hook".into(), 1), ("webhook/hook2".into(), 0)]);

    let stored = client.get(CONFIGURATION).await;
    assert!(stored.text().contains("<Name>prefix</Name><Value>a &lt;/</Value>"));
    assert_eq!(client.put(CONFIGURATION, &stored.body).await.status, 200);
    let many = (0..17).map(|number| queue(&format!("arn:aws:sqs:::hook{number}"), CREATED));
    for (queues, status, words) in [
        (queue("arn:minio:sqs::other:webhook", CREATED), 400, "webhook create"),
        (queue("arn:minio:sqs::hook:kafka", CREATED), 400, "not the ARN of a webhook"),
        (queue(ARN, "<Event>s3:*</Event>"), 400, "there is no event"),
        (queue(ARN, "<Event>s3:ObjectAccessed:*</Event>"), 501, "--event put,delete"),
        (filtered(&[("prefix", "a"), ("prefix", "b")]), 400, "one rule named prefix"),
        (filtered(&[("suffix", "*.jpg")]), 400, "wildcards"),
        (second.repeat(2), 400, "two rules"),
        (queue(ARN, CREATED).repeat(101), 400, "at most 100"),
        (many.collect(), 400, "at most 16"),
        ("<EventBridgeConfiguration/>".to_owned(), 501, "QueueConfiguration"),
    ] {
        let refusal = put(&queues).await;
        assert!(refusal.status == status && refusal.text().contains(words), "{}", refusal.text());
    }
    assert_eq!(client.get(CONFIGURATION).await.text(), stored.text());
    assert_eq!(put("").await.status, 200);
    assert_eq!(readers().await, []);
}

struct Listener(Lines<BufReader<TcpStream>>);

impl Listener {
    async fn open(server: &Server, client: &Client, query: &str) -> Self {
        let (head, _) = client.sign(Request::new("GET", &format!("{LISTEN}{query}")));
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut lines = BufReader::new(stream).lines();
        assert_eq!(lines.next_line().await.unwrap().unwrap(), "HTTP/1.1 200 OK");
        Self(lines)
    }

    /// Passes headers, chunk sizes and pings. Nothing when the stream has ended.
    async fn next(&mut self) -> Option<Value> {
        let mut pings = 0;
        loop {
            let line = self.0.next_line().await.unwrap()?;
            if line.starts_with("{\"Records\":[") {
                return Some(serde_json::from_str::<Value>(&line).unwrap()["Records"][0].take());
            }
            pings += usize::from(line == "{\"Records\":null}");
            assert!(pings < 6, "no event comes");
        }
    }
}

#[tokio::test]
async fn listeners_get_their_events_in_order_and_hold_no_place() {
    let server = Server::start_with(Config { requests_max: 4, ..Config::default() }).await;
    let client = server.with_bucket().await;
    client.put("/bucket/in/before.jpg", b"x").await;
    let mut listeners = Vec::new();
    for _ in 0..8 {
        listeners.push(Listener::open(&server, &client, "&prefix=in%2F&suffix=.jpg").await);
    }
    for key in ["out/a.jpg", "in/a.png", "in/a%20b.jpg"] {
        assert_eq!(client.put(&format!("/bucket/{key}"), b"x").await.status, 200);
    }
    let copy = Request::new("PUT", "/bucket/in/c.jpg");
    client.send(copy.header("x-amz-copy-source", "/bucket/in/a.png")).await;
    let tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    client.put("/bucket/in/c.jpg?tagging", tags).await;
    client.delete("/bucket/in/c.jpg").await;
    for listener in &mut listeners {
        for expected in [
            ["s3:ObjectCreated:Put", "in/a b.jpg"],
            ["s3:ObjectCreated:Copy", "in/c.jpg"],
            ["s3:ObjectCreated:PutTagging", "in/c.jpg"],
            ["s3:ObjectRemoved:Delete", "in/c.jpg"],
        ] {
            let record = listener.next().await.unwrap();
            assert_eq!([&record["eventName"], &record["s3"]["object"]["key"]], expected);
        }
    }
    server.shut_down();
    assert_eq!(listeners[0].next().await, None);
}

#[tokio::test]
async fn a_listener_sees_what_it_may_list_for_as_long_as_it_may() {
    let (server, owner) = Server::start_with_bucket().await;
    let versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    owner.put("/bucket?versioning", versioning).await;
    let policy = br#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Principal": "*",
        "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::bucket",
        "Condition": {"StringLike": {"s3:prefix": "anna/*"}}}}"#;
    owner.put("/bucket?policy", policy).await;
    let anna = server.client_of("anna");
    for (query, status) in [
        ("", 403),
        ("&prefix=otto%2F", 403),
        ("&prefix=anna%2F&prefix=otto%2F", 400),
        ("&prefix=anna%2F&delimiter=%2F", 400),
        ("&prefix=anna%2F&ping=0", 400),
    ] {
        assert_eq!(anna.get(&format!("{LISTEN}{query}")).await.status, status, "{query}");
    }
    assert_eq!(owner.get("/bucket?events=s3%3AObjectAccessed%3A%2A").await.status, 501);
    assert_eq!(owner.get("/absent?events=s3%3AObjectCreated%3A%2A").await.status, 404);

    let mut of_anna = Listener::open(&server, &anna, "&prefix=anna%2F").await;
    let mut of_owner = Listener::open(&server, &owner, "").await;
    let stored = owner.put("/bucket/anna/seen", b"x").await;
    let object = &of_owner.next().await.unwrap()["s3"]["object"];
    assert_eq!(object["versionId"], stored.header("x-amz-version-id").unwrap());
    assert_eq!(object["eTag"].to_string(), stored.header("etag").unwrap());
    let object = &of_anna.next().await.unwrap()["s3"]["object"];
    assert!(object["key"] == "anna/seen" && object["versionId"].is_null(), "{object}");

    owner.delete("/bucket?policy").await;
    owner.put("/bucket/anna/unseen", b"x").await;
    assert_eq!(of_anna.next().await, None);
}

#[tokio::test]
async fn a_listener_is_told_when_the_files_of_a_folder_get_no_events() {
    let (server, client) = Server::start_with_bucket().await;
    client.put("/other", b"").await;
    for number in 0..300 {
        client.put(&format!("/bucket/in/{number}"), b"x").await;
    }
    let mut listener = Listener::open(&server, &client, "").await;
    let from = "/bucket/in/".parse().unwrap();
    let to = "/other/in/".parse().unwrap();
    server.files.rename(&from, &to, onefold_files::Condition::Always).await.unwrap();
    let record = listener.next().await.unwrap();
    assert_eq!(record["eventName"], "onefold:FolderRemoved");
    assert_eq!(record["s3"]["object"]["key"], "in/");
    assert_eq!(record["gapCause"], "folder");
}
