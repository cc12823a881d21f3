//! Waiting for a cluster that is starting or recovering.

use std::time::{Duration, Instant};

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// Tries until it works. After `timeout` the last error counts.
pub async fn retry_for<T, F>(timeout: Duration, attempt: impl Fn() -> F) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let give_up = Instant::now() + timeout;
    loop {
        match attempt().await {
            Err(error) if Instant::now() <= give_up => tracing::debug!("not yet: {error:#}"),
            outcome => return outcome,
        }
        tokio::time::sleep(PAUSE).await;
    }
}
