//! The page: the files of `page/`, as they are.

use std::sync::LazyLock;

use axum::response::IntoResponse;
use hyper::body::Incoming;
use hyper::{Method, Request, StatusCode, header};

use crate::reply::{Refusal, Reply};

/// Nothing from elsewhere, nothing inline, and no way to turn text into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
    img-src 'self'; media-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types console-xml";

macro_rules! files {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("../page/", $name)))),*] };
}

const FILES: &[(&str, &str)] = files! {
    "index.html" "icon.svg" "console.css" "main.js"
    "style/data.css" "style/frame.css" "style/narrow.css" "style/parts.css"
    "lib/api.js" "lib/chart.js" "lib/dialog.js" "lib/dom.js" "lib/format.js" "lib/list.js" "lib/s3.js" "lib/widgets.js"
    "views/access.js" "views/bucket.js" "views/buckets.js" "views/file.js" "views/folder.js" "views/history.js" "views/jobs.js"
    "views/keys.js" "views/lifecycle.js" "views/nodes.js" "views/overview.js" "views/services.js"
    "views/audit.js" "views/recovery.js" "views/sign-in.js" "views/timeline.js" "views/uploads.js"
    "lib/snippets.js" "views/bucket-forms.js" "views/connect.js" "views/repair.js" "views/resources.js"
};

static TAGS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let tag = |text: &str| format!("\"{:x}\"", xxhash_rust::xxh3::xxh3_64(text.as_bytes()));
    FILES.iter().map(|it| tag(it.1)).collect()
});

pub(crate) fn answer(request: &Request<Incoming>) -> Reply {
    let name = match request.uri().path() {
        "/" => Some("index.html"),
        path => path.strip_prefix("/page/"),
    };
    let found = FILES.iter().zip(&*TAGS).find(|(it, _)| Some(it.0) == name);
    let found = found.filter(|_| [Method::GET, Method::HEAD].contains(request.method()));
    let ((name, text), tag) = found.ok_or_else(Refusal::unknown)?;
    let kind = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-cache"),
        (header::ETAG, tag.as_str()),
    ];
    Ok(match request.headers().get(header::IF_NONE_MATCH) {
        Some(known) if known == tag => (StatusCode::NOT_MODIFIED, headers).into_response(),
        _ => (headers, *text).into_response(),
    })
}
