//! Parameters, side files, counters and the log.

use std::fmt::Display;
use std::rc::Rc;
use std::str::FromStr;

use crate::Result;
use crate::host::{Host, Lookup};

/// What a task has beside its input. [`Emitter`](crate::Emitter) and [`Output`](crate::Output) have these
/// methods too.
pub struct Context {
    pub(crate) host: Rc<dyn Host>,
    /// What the host has not been told yet.
    counters: Vec<(String, u64)>,
}

impl Context {
    pub(crate) fn new(host: Rc<dyn Host>) -> Self {
        Self { host, counters: Vec::new() }
    }

    /// What `--env NAME=VALUE` or `-D NAME=VALUE` has set, if anything.
    ///
    /// # Errors
    /// When it does not parse.
    pub fn parameter<T: FromStr<Err: Display>>(&self, name: &str) -> Result<Option<T>> {
        let Some(value) = self.host.get(Lookup::Parameter, name) else { return Ok(None) };
        let value = String::from_utf8(value)?;
        Ok(Some(
            value.parse().map_err(|error| format!("the parameter {name} is {value:?}: {error}"))?,
        ))
    }

    /// A file that `--file` has sent along, or `FOLDER/PATH` within a folder or an archive.
    ///
    /// # Errors
    /// When there is none.
    pub fn side_file(&self, name: &str) -> Result<Vec<u8>> {
        let file = self.host.get(Lookup::SideFile, name);
        Ok(file.ok_or_else(|| format!("there is no side file {name}; send it along with --file"))?)
    }

    /// A [side file](Self::side_file) as text: UTF-8, or UTF-16 with a byte-order mark. The result has no such
    /// mark, and its lines end in line feeds.
    ///
    /// # Errors
    /// When there is none, or it is in another encoding.
    pub fn side_text(&self, name: &str) -> Result<String> {
        let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
            let (units, []) = bytes.as_chunks() else { return None };
            char::decode_utf16(units.iter().copied().map(unit)).map(Result::ok).collect()
        };
        let bytes = self.side_file(name)?;
        let text = match bytes[..] {
            [0xff, 0xfe, ..] => utf16(&bytes, u16::from_le_bytes),
            [0xfe, 0xff, ..] => utf16(&bytes, u16::from_be_bytes),
            _ => String::from_utf8(bytes).ok().filter(|text| !text.contains('\0')),
        };
        let text =
            text.ok_or_else(|| format!("the side file {name} is not text; save it as UTF-8"))?;
        let line_end = if text.contains('\n') { "\r\n" } else { "\r" };
        Ok(text.trim_start_matches('\u{feff}').replace(line_end, "\n"))
    }

    /// Adds to the counter `job.NAME`. A task may have about a hundred, with names of up to 128 bytes.
    pub fn count(&mut self, name: &str, amount: u64) {
        match self.counters.iter_mut().find(|(known, _)| known == name) {
            Some((_, sum)) => *sum = sum.saturating_add(amount),
            None => {
                // The host bounds the number of names.
                self.host.count(name, amount);
                self.counters.push((name.to_owned(), 0));
            }
        }
    }

    /// Adds a line to what `onefold mr logs` shows. In a module, `println!` prints nothing.
    pub fn log(&self, line: impl Display) {
        self.host.log(&line.to_string());
    }

    pub(crate) fn property<T: FromStr>(&self, name: &str) -> T {
        let value = self.host.get(Lookup::Property, name);
        value.and_then(|it| str::from_utf8(&it).ok()?.parse().ok()).expect("every host has it")
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        for (name, sum) in &self.counters {
            self.host.count(name, *sum);
        }
    }
}
