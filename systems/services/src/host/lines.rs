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

/// How far back the start of a secret is looked for.
const END_BYTES: usize = 32 << 10;

/// Of the options whose secrets are masked. A restart brings two: those of the process before, and its own.
const OPTIONS_MAX: usize = 4;

#[derive(Default)]
pub(crate) struct Lines(Mutex<Kept>);

#[derive(Default)]
struct Kept {
    lines: VecDeque<ServiceLine>,
    /// The latest first.
    options: VecDeque<ServiceOptions>,
    /// The end of all text so far, unmasked. The machine cuts a line that is long or unfinished, also within a secret.
    last_end: String,
}

impl Kept {
    /// If `text` completes a secret: the part before the cut, and the length of the part behind it.
    fn cut_secret(&self, text: &str) -> Option<(String, usize)> {
        let secrets = self
            .options
            .iter()
            .flat_map(|options| options.secrets.values().chain(options.secret_headers.values()));
        let mut found: Option<(&str, usize)> = None;
        for line in secrets.flat_map(|secret| secret.expose().lines()) {
            for (cut, _) in line.char_indices().skip(1) {
                let (start, rest) = line.split_at(cut);
                let is_longer = found.is_none_or(|(_, rest_bytes)| rest.len() > rest_bytes);
                if is_longer && self.last_end.ends_with(start) && text.starts_with(rest) {
                    found = Some((start, rest.len()));
                }
            }
        }
        found.map(|(start, rest_bytes)| (start.to_owned(), rest_bytes))
    }

    /// Masks the start of a secret, with which the last lines end.
    fn mask_end(&mut self, mut start: &str) {
        for line in self.lines.iter_mut().rev() {
            if let Some(before) = line.text.strip_suffix(start) {
                line.text = format!("{before}***");
                return;
            }
            let Some(earlier) = start.strip_suffix(line.text.as_str()) else { return };
            start = earlier;
            "***".clone_into(&mut line.text);
        }
    }

    fn note_end(&mut self, text: &str) {
        self.last_end.push_str(text);
        // Only now and then, so that a short line moves few bytes.
        if self.last_end.len() > 2 * END_BYTES {
            let surplus = self.last_end.floor_char_boundary(self.last_end.len() - END_BYTES);
            self.last_end.drain(..surplus);
        }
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
        let cut = kept.cut_secret(text);
        kept.note_end(text);
        let mut text = text.to_owned();
        if let Some((start, rest_bytes)) = cut {
            kept.mask_end(&start);
            text.replace_range(..rest_bytes, "***");
        }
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

    #[test]
    fn a_secret_that_is_flushed_in_pieces_is_masked_in_each() {
        let lines = Lines::default();
        lines.mask(with_secret("sesame"));
        for piece in ["open se", "sa", "me now"] {
            lines.add(piece);
        }
        let texts = Vec::from_iter(lines.get().into_iter().map(|line| line.text));
        assert_eq!(texts, ["open ***", "***", "*** now"]);
    }
}
