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
    /// The end of the last line, if that was too long to keep. The machine cuts such lines, also within a secret.
    last_end: String,
}

impl Kept {
    /// The length of the longest part of a secret that `text` begins with, and that the last line has left over.
    fn rest_of_secret(&self, text: &str) -> usize {
        if self.last_end.is_empty() {
            return 0;
        }
        let secrets = self
            .options
            .iter()
            .flat_map(|options| options.secrets.values().chain(options.secret_headers.values()));
        let mut longest = 0;
        for line in secrets.flat_map(|secret| secret.expose().lines()) {
            for (cut, _) in line.char_indices().skip(1) {
                if self.last_end.ends_with(&line[..cut]) && text.starts_with(&line[cut..]) {
                    longest = longest.max(line.len() - cut);
                }
            }
        }
        longest
    }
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
        let rest = kept.rest_of_secret(text);
        let is_long = text.len() > LINE_BYTES_MAX;
        let end = if is_long {
            &text[text.floor_char_boundary(text.len() - LINE_BYTES_MAX)..]
        } else {
            ""
        };
        end.clone_into(&mut kept.last_end);
        let mut text = if rest > 0 { format!("***{}", &text[rest..]) } else { text.to_owned() };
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

#[cfg(test)]
mod tests {
    use super::*;

    fn with_secret(secret: &str) -> ServiceOptions {
        serde_json::from_value(serde_json::json!({ "secrets": { "KEY": secret } })).unwrap()
    }

    #[test]
    fn no_line_keeps_a_secret_or_the_part_behind_a_cut() {
        let lines = Lines::default();
        lines.add("early sesame");
        lines.mask(with_secret("sesame"));
        lines.mask(with_secret("barley"));
        lines.add(&format!("{}s", "x".repeat(2 * LINE_BYTES_MAX)));
        lines.add("esame, barley");
        let texts = Vec::from_iter(lines.get().into_iter().map(|line| line.text));
        assert_eq!([&texts[0], &texts[2]], ["early ***", "***, ***"]);
    }
}
