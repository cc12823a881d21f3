//! The client against scripted servers on loopback. It sees only the variables that a test gives it.
#![allow(clippy::unwrap_used)]

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use super::*;

const OK: (&str, &str) = ("200 OK", "");
const KEY: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "x"), ("AWS_SECRET_ACCESS_KEY", "y")];

/// Gives these answers, each a status with headers and a body. Returns its URL and the heads of the requests.
fn serve(answers: &[(&str, &str)]) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (url, (seen, requests)) = (format!("http://{}", listener.local_addr().unwrap()), channel());
    let answers = Vec::from_iter(answers.iter().map(|(head, body)| {
        format!(
            "HTTP/1.1 {head}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )
    }));
    std::thread::spawn(move || {
        for answer in answers {
            let (mut stream, _) = listener.accept().unwrap();
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            drop(seen.send(Vec::from_iter(lines.take_while(|it| !it.is_empty())).join("\n")));
            stream.write_all(answer.as_bytes()).unwrap();
        }
    });
    (url, requests)
}

fn client(endpoint: &str, variables: &[(&str, &str)]) -> Result<Client, Error> {
    let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.into());
    let flags = S3Flags { endpoint: Some(endpoint.into()), ..S3Flags::default() };
    let (target, role) = Settings::load(flags, &variable)?.target("s3://shelf")?;
    Client::new(&target, role, &variable)
}

#[tokio::test]
async fn a_request_is_signed_again_for_another_region_and_another_host() {
    let (there, seen) = serve(&[OK]);
    let (url, _) = serve(&[
        ("400 No", "<Error><Region>eu-west-1</Region></Error>"),
        ("503 No", "<Error><Code>SlowDown</Code></Error>"),
        (&format!("307 Go\r\nlocation: {there}/moved"), ""),
    ]);
    client(&url, &KEY).unwrap().send(&Request::default()).await.unwrap();
    let head = seen.recv().unwrap();
    assert!(head.starts_with("GET /moved") && head.contains("/eu-west-1/s3/"), "{head}");

    let (url, _) = serve(&[("307 Go\r\nlocation: /again", ""); 6]);
    let error = client(&url, &KEY).unwrap().send(&Request::default()).await.unwrap_err();
    assert_eq!(error.refusal().0, 307);
}

#[test]
fn retry_after_is_heeded_up_to_a_minute_and_denials_are_final() {
    let pause = |status, value: &str| {
        let headers = [(hyper::header::RETRY_AFTER, value.parse().unwrap())].into_iter().collect();
        let retry_after = error::retry_after(&headers);
        Backoff::default().pause(&Error::Refused {
            status,
            code: "".into(),
            message: "".into(),
            retry_after,
        })
    };
    assert_eq!(pause(503, "7"), Some(Duration::from_secs(7)));
    assert_eq!(pause(429, "Fri, 01 Jan 2100 00:00:00 GMT"), Some(Duration::from_secs(60)));
    assert_eq!(pause(403, "7"), None);
}

#[tokio::test]
async fn a_virtual_host_is_reached_through_the_proxy_and_loopback_without_it() {
    let ((proxy, seen), (near, seen_near)) = (serve(&[OK, OK]), serve(&[OK]));
    let variables = [KEY[0], KEY[1], ("http_proxy", &proxy)];
    let request = Request { key: "a b//c+", ..Request::default() };
    client("http://{bucket}.s3.invalid", &variables).unwrap().send(&request).await.unwrap();
    assert!(seen.recv().unwrap().starts_with("GET http://shelf.s3.invalid/a%20b//c%2B "));
    client(&near, &variables).unwrap().send(&request).await.unwrap();
    assert!(seen_near.try_recv().unwrap().starts_with("GET /shelf/a%20b//c%2B "));
}

#[tokio::test]
async fn each_kind_of_role_is_asked_once_for_its_credentials() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "proof").unwrap();
    let file = file.path().to_str().unwrap();
    let json = (
        OK.0,
        r#"{"AccessKeyId":"lent","SecretAccessKey":"s","Token":"t","Expiration":"2100-01-01T00:00:00Z"}"#,
    );
    let xml = (
        OK.0,
        "<R><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>lent</AccessKeyId>\
        <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
        <Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></R>",
    );
    for (endpoint, mut variables, answers) in [
        (
            "AWS_ENDPOINT_URL_STS",
            vec![("AWS_WEB_IDENTITY_TOKEN_FILE", file), ("AWS_ROLE_ARN", "r")],
            vec![xml],
        ),
        (
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
            vec![("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", file)],
            vec![json],
        ),
        (
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
            vec![("AWS_CONTAINER_AUTHORIZATION_TOKEN", "proof")],
            vec![("502 No", ""), json],
        ),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", vec![], vec![(OK.0, "proof"), (OK.0, "role"), json]),
    ] {
        let ((service, asked), (url, seen)) = (serve(&answers), serve(&[OK, OK]));
        variables.push((endpoint, &service));
        let client = client(&url, &variables).unwrap();
        for _ in 0..2 {
            client.send(&Request::default()).await.unwrap();
            let head = seen.recv().unwrap();
            assert!(
                head.contains("Credential=lent/") && head.contains("security-token: t"),
                "{head}"
            );
        }
        assert!(asked.try_iter().last().unwrap().contains("proof"), "{endpoint}");
    }
}

#[tokio::test]
async fn credentials_in_hand_are_used_while_their_renewal_fails() {
    let soon = jiff::Timestamp::now() + Duration::from_secs(290);
    let json = format!(
        r#"{{"AccessKeyId":"lent","SecretAccessKey":"s","Token":"t","Expiration":"{soon}"}}"#
    );
    let (service, asked) = serve(&[(OK.0, &json), ("403 No", "")]);
    let (url, seen) = serve(&[OK, OK]);
    let variables = [("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*service)];
    let client = client(&url, &variables).unwrap();
    for _ in 0..2 {
        client.send(&Request::default()).await.unwrap();
        assert!(seen.recv().unwrap().contains("Credential=lent/"));
    }
    assert_eq!(asked.try_iter().count(), 2);
}

#[test]
fn a_role_that_is_incomplete_or_switched_off_is_refused_before_any_request() {
    let url = "http://127.0.0.1:1";
    for variables in [
        &[][..],
        &[("AWS_WEB_IDENTITY_TOKEN_FILE", "token")],
        &[("AWS_EC2_METADATA_SERVICE_ENDPOINT", url), ("AWS_EC2_METADATA_DISABLED", "true")],
    ] {
        assert!(client(url, variables).is_err(), "{variables:?}");
    }
}

const VERSIONS: &str = "<L><Name>b</Name><EncodingType>url</EncodingType><IsTruncated>false</IsTruncated>\
    <DeleteMarker><Key>a+%2B</Key><LastModified>1970-01-01T00:00:02Z</LastModified></DeleteMarker>\
    <Version><Key>a+%2B</Key><LastModified>1970-01-01T00:00:03Z</LastModified></Version>\
    <Version><Key>a+%2B</Key><LastModified>1970-01-01T00:00:01Z</LastModified></Version></L>";

#[tokio::test]
async fn empty_pages_are_passed_and_a_cycle_is_refused() {
    let [a, b] = ["a", "b"].map(|it| {
        format!("<L><IsTruncated>true</IsTruncated><NextKeyMarker>{it}</NextKeyMarker></L>")
    });
    let (url, _) = serve(&[&*a, &b, VERSIONS, &a, &b, &a, &b].map(|body| (OK.0, body)));
    let client = client(&url, &KEY).unwrap();
    let page = Listing::new(&client, "a +", true).next_page().await.unwrap().unwrap();
    assert_eq!(Vec::from_iter(page.iter().map(|it| it.modified_ms)), [3000, 2000, 1000]);
    let error = Listing::new(&client, "", true).next_page().await.unwrap_err();
    assert_eq!(error.to_string(), "S3's listing does not go on");
}

#[test]
fn fuzz_listing() {
    onefold_fuzz::Target::new("listing", [VERSIONS]).run(listing::parse);
}
