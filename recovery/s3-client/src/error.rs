//! Why a request fails, and whether and when it is retried.

use std::time::Duration;

use hyper::HeaderMap;
use onefold_types::retry::RetryPolicy;

/// The pauses between two attempts. Each gets up to a quarter of jitter.
const RETRIES: RetryPolicy =
    RetryPolicy::doubling(Duration::from_millis(200), Duration::from_secs(20));
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);
/// About 12 seconds; for a store that asks to slow down, about a minute.
const ATTEMPTS_MAX: u32 = 7;
const THROTTLED_ATTEMPTS_MAX: u32 = 10;
/// Of what a server says of a failure.
const MESSAGE_CHARS_MAX: usize = 300;

/// Why a store cannot be used, or a request has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// Settings, credentials or certificates are wrong.
    #[error("{0}")]
    Setup(String),
    /// No whole answer came.
    #[error("{0}; check the endpoint, and any proxy")]
    Connection(String),
    /// The answer is none of S3.
    #[error("S3's {0}")]
    Malformed(String),
    /// URLs resolve such a name, and so would mean another object.
    #[error("a key with . or .. between slashes cannot be requested")]
    DotSegment,
    /// The store has refused.
    #[error("S3 answers {}{}", one_line(&format!("{status} {code} {message}")), advice(*status, code))]
    Refused {
        /// Of HTTP.
        status: u16,
        /// Of S3; empty if the answer had no document.
        code: String,
        /// In the store's words.
        message: String,
        /// How long it asks to be left alone.
        retry_after: Option<Duration>,
    },
}

pub(crate) fn one_line(text: &str) -> String {
    let text: String = text.chars().take(MESSAGE_CHARS_MAX).collect();
    text.trim().replace(char::is_control, " ")
}

fn advice(status: u16, code: &str) -> &'static str {
    match (status, code) {
        (_, "InvalidObjectState") => "; restore it from the archive first",
        (401 | 403, _) => "; check the access key, its rights and the clock",
        (300..=399, _) | (_, "AuthorizationHeaderMalformed") => {
            "; check the endpoint and the region"
        }
        _ => "",
    }
}

/// Seconds or a date (RFC 9110, section 10.2.3).
pub(crate) fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let value = headers.get("retry-after")?.to_str().ok()?;
    value.parse().ok().map(Duration::from_secs).or_else(|| {
        let date = jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(value).ok()?;
        date.duration_since(jiff::Timestamp::now()).try_into().ok()
    })
}

impl Error {
    /// Status and code of a refusal; otherwise zero and empty.
    pub fn refusal(&self) -> (u16, &str) {
        match self {
            Self::Refused { status, code, .. } => (*status, code),
            _ => (0, ""),
        }
    }

    /// Whether the store has no room.
    pub fn is_full(&self) -> bool {
        let (status, code) = self.refusal();
        status == 507 || code.contains("Quota")
    }

    /// Whether the same request may succeed later: the store is unreachable, overloaded or full.
    pub fn may_pass(&self) -> bool {
        self.attempts_max() > 1 || self.is_full()
    }

    fn attempts_max(&self) -> u32 {
        match self.refusal() {
            _ if matches!(self, Self::Connection(_)) => ATTEMPTS_MAX,
            (status, _) if status == 501 || self.is_full() => 1,
            (429, _) | (_, "RequestLimitExceeded" | "BandwidthLimitExceeded") => {
                THROTTLED_ATTEMPTS_MAX
            }
            (_, code) if code.starts_with("SlowDown") || code.contains("Throttl") => {
                THROTTLED_ATTEMPTS_MAX
            }
            (408 | 409 | 500.., _)
            | (_, "RequestTimeout" | "PriorRequestNotComplete" | "BadDigest") => ATTEMPTS_MAX,
            _ => 1,
        }
    }

    pub(crate) fn of_connection(origin: &str, error: &(dyn std::error::Error + 'static)) -> Self {
        let mut cause = error;
        // The source of an I/O error skips the error that it wraps.
        while let Some(next) = match cause.downcast_ref::<std::io::Error>() {
            Some(error) => error.get_ref().map(|inner| inner as _),
            None => cause.source(),
        } {
            cause = next;
        }
        match cause.downcast_ref() {
            Some(rustls::Error::InvalidCertificate(problem)) => Self::Setup(format!(
                "the certificate of {origin} is refused ({problem}); check the endpoint, and name its certificate or authority with --ca-bundle"
            )),
            _ => Self::Connection(format!("{origin}: {cause}")),
        }
    }
}

/// The failed attempts at one request.
#[derive(Default)]
pub struct Backoff(u32);

impl Backoff {
    pub(crate) fn pause(&mut self, error: &Error) -> Option<Duration> {
        self.0 += 1;
        let own = RETRIES.pause(self.0 - 1).mul_f64(rand::random_range(0.75..1.25));
        let asked = match error {
            Error::Refused { retry_after: Some(asked), .. } => RETRY_AFTER_MAX.min(*asked),
            _ => Duration::ZERO,
        };
        (self.0 < error.attempts_max()).then(|| own.min(RETRIES.longest()).max(asked))
    }

    /// Waits until the next attempt is due.
    ///
    /// # Errors
    /// The same error, if there is to be none.
    pub async fn wait(&mut self, error: Error) -> Result<(), Error> {
        let Some(pause) = self.pause(&error) else { return Err(error) };
        tracing::debug!(%error, ?pause, "a request to S3 is retried");
        tokio::time::sleep(pause).await;
        Ok(())
    }
}
