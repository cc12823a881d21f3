//! What the ports of etcd and S3 clients answer before the node serves them.
//!
//! Probes learn that the node is live and not ready. To everybody else it is as if the node were not
//! there yet: their connections are closed, which sends clients to another node, as an error would not.
//! Only a node that waits for others says so, since that may last.

use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use onefold_tls::Listener;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::http::serve;
use crate::lifecycle::{Lifecycle, Phase};

/// Most connections at once on each port; further ones wait.
const CONNECTIONS_MAX: usize = 64;

/// A client that connects this soon after the start waits until the node serves: most starts take less.
const START_USUAL: Duration = Duration::from_secs(1);

/// What gRPC calls "unavailable".
const GRPC_UNAVAILABLE: i32 = 14;

/// The node serves nobody yet. Ends the connection without an answer.
#[derive(Debug, thiserror::Error)]
#[error("the node serves nobody yet")]
struct NotYet;

/// Answers at both ports until `shutdown`.
pub async fn answer(
    etcd: &Listener,
    s3: &Listener,
    lifecycle: &Lifecycle,
    shutdown: &CancellationToken,
) {
    if shutdown.run_until_cancelled(tokio::time::sleep(START_USUAL)).await.is_none() {
        return;
    }
    let service = |answer: fn(&str, &Phase, String) -> Result<Response, NotYet>| {
        let lifecycle = lifecycle.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            let phase = lifecycle.phase();
            let reason = phase.obstacle().unwrap_or_default();
            std::future::ready(answer(request.uri().path(), &phase, reason))
        });
        move |_, _| service.clone()
    };
    tokio::join!(
        serve(etcd, service(answer_etcd), CONNECTIONS_MAX, shutdown),
        serve(s3, service(answer_s3), CONNECTIONS_MAX, shutdown),
    );
}

fn answer_etcd(path: &str, phase: &Phase, reason: String) -> Result<Response, NotYet> {
    let body = match path {
        "/livez" => return Ok("ok\n".into_response()),
        "/health" => json!({ "health": "false", "reason": reason }),
        "/readyz" => return Ok(refusal("text/plain", format!("[-]serving failed: {reason}\n"))),
        _ => {
            wait_for_others(phase)?;
            let message = format!("this node serves nobody yet, ask another one: {reason}");
            json!({ "error": message, "code": GRPC_UNAVAILABLE, "message": message })
        }
    };
    Ok(refusal("application/json", body.to_string()))
}

fn answer_s3(_: &str, phase: &Phase, _: String) -> Result<Response, NotYet> {
    wait_for_others(phase)?;
    let text = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>ServiceUnavailable</Code>\
                <Message>This node waits to become a member of a cluster. Ask another one, or try again.\
                </Message></Error>";
    Ok(refusal("application/xml", text.to_owned()))
}

fn wait_for_others(phase: &Phase) -> Result<(), NotYet> {
    if matches!(phase, Phase::Joining(_)) { Ok(()) } else { Err(NotYet) }
}

fn refusal(kind: &'static str, text: String) -> Response {
    let head = [(header::CONTENT_TYPE, kind), (header::CONNECTION, "close")];
    (StatusCode::SERVICE_UNAVAILABLE, head, Body::from(text)).into_response()
}
