//! What verbs wait for: that something works at last, or that they are told to stop.

use std::io;
use std::time::{Duration, Instant};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// Tries until it works. After `patience` the last error counts.
pub async fn patiently<T, F>(patience: Duration, attempt: impl Fn() -> F) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let give_up = Instant::now() + patience;
    loop {
        match attempt().await {
            Err(error) if Instant::now() <= give_up => tracing::debug!("not yet: {error:#}"),
            outcome => return outcome,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Ctrl-C and SIGTERM: the user, or whoever runs the program, wants it to end.
pub struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    /// From now on none is missed, and none ends the process by itself.
    pub fn listen() -> io::Result<Self> {
        let interrupt = signal(SignalKind::interrupt())?;
        Ok(Self { interrupt, terminate: signal(SignalKind::terminate())? })
    }

    /// Waits for the next one.
    pub async fn received(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// Waits for one of the [`StopSignals`].
pub async fn interrupted() -> io::Result<()> {
    StopSignals::listen()?.received().await;
    Ok(())
}
