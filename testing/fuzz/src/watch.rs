//! Notices that a parser panics or does not end, and shows the input.

use std::cell::Cell;
use std::io::Write as _;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::time::Duration;

use crate::corpus::to_text;

/// An input that takes this long counts as endless. Never a measure of speed.
const HANG: Duration = Duration::from_secs(180);

/// Inputs that may wait for the watchdog's thread.
const QUEUE_MAX: usize = 64;

thread_local! {
    /// Set by the panic hook, since async runtimes catch the panics of their tasks.
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

pub(crate) struct Watch {
    target: &'static str,
    watchdog: SyncSender<Vec<u8>>,
}

impl Watch {
    pub(crate) fn start(target: &'static str) -> Self {
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            let former = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                HAS_PANICKED.set(true);
                former(info);
            }));
        });
        let (watchdog, inputs) = mpsc::sync_channel(QUEUE_MAX);
        std::thread::spawn(move || {
            let mut current = Vec::new();
            loop {
                match inputs.recv_timeout(HANG) {
                    Ok(input) => current = input,
                    Err(RecvTimeoutError::Disconnected) => return,
                    Err(RecvTimeoutError::Timeout) => break,
                }
            }
            // No thread can be stopped alone, and captured output would end with the process.
            let text = to_text(target, &current);
            let _ = writeln!(std::io::stderr(), "{target} does not end for this input:\n{text}");
            std::process::exit(101);
        });
        Self { target, watchdog }
    }

    pub(crate) fn over<T>(&self, input: &[u8], parse: impl FnOnce(&[u8]) -> T) -> T {
        self.watchdog.send(input.to_vec()).expect("the watchdog ends after its sender");
        HAS_PANICKED.set(false);
        let outcome = panic::catch_unwind(AssertUnwindSafe(|| parse(input))).ok();
        outcome.filter(|_| !HAS_PANICKED.get()).unwrap_or_else(|| {
            panic!("{} panics for this input:\n{}", self.target, to_text(self.target, input))
        })
    }
}
