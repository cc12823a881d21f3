//! The last lines of a service's log. Secrets are masked before a line is kept, so no later change of the options
//! shows one.

use std::collections::VecDeque;
use std::time::{SystemTime, UNIX_EPOCH};

use onefold_types::Timestamp;
use onefold_types::service::ServiceLine;
use onefold_types::service_options::ServiceOptions;
use parking_lot::Mutex;

/// Most lines that are kept.
const LINES_MAX: usize = 2_000;

/// Longest line that is kept whole.
const LINE_BYTES_MAX: usize = 4 << 10;

/// Of the options whose secrets are masked. A restart brings two: those of the process before, and its own.
const OPTIONS_MAX: usize = 4;

#[derive(Default)]
pub(crate) struct Lines(Mutex<Kept>);

#[derive(Default)]
struct Kept {
    lines: VecDeque<ServiceLine>,
    /// The latest first.
    options: VecDeque<ServiceOptions>,
}

impl Lines {
    pub(crate) fn get(&self) -> Vec<ServiceLine> {
        self.0.lock().lines.iter().cloned().collect()
    }

    /// Masks the secrets of these options from now on, and in the lines that came before they were known.
    pub(crate) fn mask(&self, options: ServiceOptions) {
        if options.secrets.is_empty() && options.secret_headers.is_empty() {
            return;
        }
        let mut kept = self.0.lock();
        for line in &mut kept.lines {
            line.text = options.mask_secrets(&line.text);
        }
        kept.options.retain(|known| *known != options);
        kept.options.push_front(options);
        kept.options.truncate(OPTIONS_MAX);
    }

    pub(super) fn add(&self, text: &str) {
        // Only people read this time, so the node's own clock will do.
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let time = Timestamp(since.as_millis() as u64);
        let mut kept = self.0.lock();
        let mut text = text.to_owned();
        for options in &kept.options {
            text = options.mask_secrets(&text);
        }
        text.truncate(text.floor_char_boundary(LINE_BYTES_MAX));
        if kept.lines.len() >= LINES_MAX {
            kept.lines.pop_front();
        }
        kept.lines.push_back(ServiceLine { time, text });
    }
}
