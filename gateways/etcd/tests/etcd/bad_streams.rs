//! Streams whose requests cannot be read end with an error.

use std::future::poll_fn;

use axum::http::Request;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::{Code, Status};

use crate::fixture::{LONG, Node, connect};
use crate::http::send;

/// The code with which a call ends whose whole body is this.
async fn ending(node: &Node, method: &str, body: Vec<u8>) -> Code {
    let mut channel = connect(node.address).await;
    poll_fn(|context| channel.poll_ready(context)).await.expect("it is connected");
    let request = Request::post(format!("http://node/etcdserverpb.{method}"))
        .header("content-type", "application/grpc")
        .body(Body::new(Full::new(Bytes::from(body))));
    let answer = channel.call(request.expect("a request")).await.expect("an answer");
    let (head, body) = answer.into_parts();
    let body = timeout(LONG, body.collect()).await.expect("it ends").expect("it is whole");
    Status::from_header_map(body.trailers().unwrap_or(&head.headers)).expect("a status").code()
}

/// A message that claims a length.
fn framed(flag: u8, length: u32, message: &[u8]) -> Vec<u8> {
    [&[flag][..], &length.to_be_bytes(), message].concat()
}

#[tokio::test]
async fn a_stream_with_an_unreadable_request_ends_with_etcds_code() {
    let node = Node::start().await;
    // An empty message is a request that both streams take.
    let good = framed(0, 0, &[]);
    for method in ["Watch/Watch", "Lease/LeaseKeepAlive"] {
        assert_eq!(ending(&node, method, good.clone()).await, Code::Ok, "{method}");
        for (what, bad, code) in [
            ("no protobuf", framed(0, 2, &[0x0f, 0x0f]), Code::Internal),
            ("too long", framed(0, 64 << 20, &[1]), Code::ResourceExhausted),
            ("cut off", framed(0, 9, &[1]), Code::Internal),
            ("only a prefix", framed(0, 9, &[]), Code::Internal),
            ("compressed without an encoding", framed(1, 0, &[]), Code::Internal),
        ] {
            let ended = ending(&node, method, [good.clone(), bad].concat()).await;
            assert_eq!(ended, code, "{method}: {what}");
        }
    }
}

#[tokio::test]
async fn a_json_stream_with_a_bad_request_ends_with_a_line_of_error() {
    let node = Node::start().await;
    for (path, good) in
        [("/v3/watch", r#"{"create_request":{"key":"YQ=="}}"#), ("/v3/lease/keepalive", "{}")]
    {
        let answer = send(node.address, "POST", path, "", &format!("{good}[7]")).await;
        let last = answer.body.lines().last().expect("a line");
        let last: serde_json::Value = serde_json::from_str(last).expect("JSON");
        assert_eq!(last["error"]["code"], i32::from(Code::InvalidArgument), "{path}: {last}");
    }
}
