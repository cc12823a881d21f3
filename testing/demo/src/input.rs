//! Which text the demo works on.

use std::fs::File;
use std::io::{BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use onefold_admin::words::bytes;
use onefold_copy::Observer;
use onefold_files::FilePath;
use onefold_mapreduce::leads_through_hidden;
use onefold_transfer::{Fidelity, Found, Pair};

/// Enough that the job is under way for a while on a fast machine.
const TEXT_BYTES_MAX: u64 = 256 << 20;

/// A folder with less text is left alone.
const TEXT_BYTES_MIN: u64 = 16 << 20;

/// Smaller files are taken last: storing one costs more for its name than for its bytes.
const SMALL_FILE_BYTES: u64 = 32 << 10;

/// Where systems keep text, the best first.
const SYSTEM_FOLDERS: [&str; 4] =
    ["/usr/include", "/usr/lib/python3", "/usr/share/doc", "/usr/share"];

/// Names of files that are plain text, whatever machine they are on.
const TEXT_EXTENSIONS: [&str; 14] =
    ["c", "cc", "cpp", "css", "h", "hpp", "html", "js", "md", "pl", "pm", "py", "rs", "txt"];

/// Bytes that are looked at to tell text from what only has its name.
const SAMPLE_BYTES: u64 = 4 << 10;

/// Files of the text that is made when there is none, and their bytes.
const MADE_FILES: u64 = 32;
const MADE_FILE_BYTES: u64 = 2 << 20;

/// What is stored and counted.
pub(crate) struct Input {
    pub(crate) pairs: Vec<Pair>,
    /// Where it is from, for people.
    origin: String,
}

impl Input {
    /// Everything in the folder that was asked for.
    pub(crate) fn of_folder(
        folder: &Path,
        target: &FilePath,
        observer: &Arc<dyn Observer>,
    ) -> anyhow::Result<Self> {
        let kind = std::fs::metadata(folder)
            .with_context(|| format!("cannot read --input {}", folder.display()))?;
        ensure!(kind.is_dir(), "--input {} is not a directory; name one", folder.display());
        let mut pairs = pairs_below(folder, target, observer)?;
        pairs.retain(|pair| !is_hidden(pair, target));
        ensure!(!pairs.is_empty(), "{} holds no files; choose another --input", folder.display());
        Ok(Self { pairs, origin: format!("in {}", folder.display()) })
    }

    /// Text that this machine has, unless that is too little: the source code of the crates that cargo
    /// downloaded, else what the system brings.
    pub(crate) fn of_machine(target: &FilePath, observer: &Arc<dyn Observer>) -> Option<Self> {
        let sources = cargo_home().map(|home| home.join("registry/src"));
        for folder in sources.into_iter().chain(SYSTEM_FOLDERS.map(PathBuf::from)) {
            let pairs = texts(&folder, target, observer);
            if total_bytes(&pairs) >= TEXT_BYTES_MIN {
                return Some(Self { pairs, origin: format!("of text in {}", folder.display()) });
            }
        }
        None
    }

    /// Text that is made up, and written below `scratch`.
    pub(crate) fn made_up(
        scratch: &Path,
        target: &FilePath,
        observer: &Arc<dyn Observer>,
    ) -> anyhow::Result<Self> {
        let folder = scratch.join("text");
        make(&folder).with_context(|| format!("cannot write {}", folder.display()))?;
        let origin = "of made-up text, since this machine has little; --input DIR takes yours";
        Ok(Self { pairs: pairs_below(&folder, target, observer)?, origin: origin.to_owned() })
    }

    /// Keeps the first files that fit into so many bytes. If none does, the smallest stays.
    pub(crate) fn shrink_to(&mut self, bytes_max: u64) {
        let smallest = self.pairs.iter().map(|pair| pair.bytes).min().unwrap_or(0);
        let mut room = bytes_max.max(smallest);
        self.pairs.retain(|pair| {
            let fits = pair.bytes <= room;
            if fits {
                room -= pair.bytes;
            }
            fits
        });
    }

    /// What it is, for people.
    pub(crate) fn describe(&self) -> String {
        let size = bytes(total_bytes(&self.pairs));
        format!("{} files, {size} {}", self.pairs.len(), self.origin)
    }
}

/// The size of all these files.
pub(crate) fn total_bytes(pairs: &[Pair]) -> u64 {
    pairs.iter().map(|pair| pair.bytes).sum()
}

fn cargo_home() -> Option<PathBuf> {
    std::env::var_os("CARGO_HOME")
        .map(PathBuf::from)
        .or_else(|| std::env::home_dir().map(|home| home.join(".cargo")))
}

/// The text files of a folder, up to [`TEXT_BYTES_MAX`]; the small ones last.
fn texts(folder: &Path, target: &FilePath, observer: &Arc<dyn Observer>) -> Vec<Pair> {
    if !folder.is_dir() {
        return Vec::new();
    }
    let mut pairs = pairs_below(folder, target, observer).unwrap_or_else(|error| {
        tracing::debug!("not used: {error:#}");
        Vec::new()
    });
    pairs.sort_by_key(|pair| pair.bytes < SMALL_FILE_BYTES);
    let mut room = TEXT_BYTES_MAX;
    pairs.retain(|pair| {
        let is_taken = pair.bytes <= room && !is_hidden(pair, target) && is_text(pair);
        if is_taken {
            room -= pair.bytes;
        }
        is_taken
    });
    pairs
}

/// Whether jobs leave the file out: it would only be missing in the comparison.
fn is_hidden(pair: &Pair, target: &FilePath) -> bool {
    pair.remote.key().strip_prefix(target.key()).is_some_and(leads_through_hidden)
}

fn is_text(pair: &Pair) -> bool {
    let extension = pair.local.extension().and_then(|extension| extension.to_str());
    let is_named_so = extension.is_some_and(|extension| TEXT_EXTENSIONS.contains(&extension));
    if !is_named_so || pair.bytes == 0 {
        return false;
    }
    let mut sample = Vec::new();
    let read =
        File::open(&pair.local).and_then(|file| file.take(SAMPLE_BYTES).read_to_end(&mut sample));
    read.is_ok() && !sample.contains(&0)
}

/// Writes text in which some words are frequent and many are rare, as in any language.
fn make(folder: &Path) -> std::io::Result<()> {
    const SYLLABLES: [&str; 16] = [
        "ba", "de", "fi", "go", "hu", "ka", "le", "mi", "no", "pu", "ra", "se", "ti", "vo", "wu",
        "za",
    ];
    std::fs::create_dir_all(folder)?;
    let mut state = 1u64;
    for number in 0..MADE_FILES {
        let mut file = BufWriter::new(File::create(folder.join(format!("{number:02}.txt")))?);
        let mut written = 0;
        let mut in_line = 0;
        while written < MADE_FILE_BYTES {
            // Knuth's generator of MMIX: the same text on every machine.
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            let draw = state >> 33;
            // Each further syllable is had by half of the words.
            let syllables = 1 + (draw & 0xf).trailing_ones();
            let word: String = (0..syllables)
                .map(|place| SYLLABLES[(draw >> (4 + 4 * place)) as usize % SYLLABLES.len()])
                .collect();
            in_line = (in_line + 1) % 12;
            write!(file, "{word}{}", if in_line == 0 { '\n' } else { ' ' })?;
            written += word.len() as u64 + 1;
        }
        file.flush()?;
    }
    Ok(())
}

/// Every file below a local folder with its place below `target`. What cannot be read is named and left out.
fn pairs_below(
    folder: &Path,
    target: &FilePath,
    observer: &Arc<dyn Observer>,
) -> anyhow::Result<Vec<Pair>> {
    let mut found = Found::new(Fidelity::Plain, observer.clone());
    found.add_below(folder, target)?;
    if let Err(error) = found.failures.end() {
        observer.notice(&format!("left out: {:#}", anyhow::Error::new(error)));
    }
    Ok(found.files)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn silent() -> Arc<dyn Observer> {
        Arc::new(onefold_copy::Silent)
    }

    #[test]
    fn only_plain_text_is_taken_from_a_system() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join(".git")).unwrap();
        for (name, content) in [
            ("a.txt", &b"one two"[..]),
            ("b.txt", b"t\0w\0o\0"),
            ("c.gz", b"three"),
            ("_d.txt", b"four"),
            (".git/e.txt", b"five"),
            ("f.rs", b""),
        ] {
            std::fs::write(folder.path().join(name), content).unwrap();
        }
        let taken = texts(folder.path(), &"/demo/input/".parse().unwrap(), &silent());
        let taken: Vec<_> = taken.iter().map(|pair| pair.remote.key()).collect();
        assert_eq!(taken, ["input/a.txt"]);
    }

    #[test]
    fn small_files_come_last_and_input_shrinks_to_what_fits() {
        let folder = tempfile::tempdir().unwrap();
        for (name, kib) in [("a.txt", 1), ("b.txt", 40), ("c.txt", 90), ("d.txt", 50)] {
            std::fs::write(folder.path().join(name), "x".repeat(kib << 10)).unwrap();
        }
        let pairs = texts(folder.path(), &"/demo/input/".parse().unwrap(), &silent());
        let kib_within = |bytes_max: u64| -> Vec<u64> {
            let mut input = Input { pairs: pairs.clone(), origin: String::new() };
            input.shrink_to(bytes_max);
            input.pairs.iter().map(|pair| pair.bytes >> 10).collect()
        };
        assert_eq!(kib_within(u64::MAX), [40, 90, 50, 1]);
        assert_eq!(kib_within(90 << 10), [40, 50]);
        assert_eq!(kib_within(0), [1]);
    }

    #[test]
    fn made_up_text_has_lines_and_many_words() {
        let folder = tempfile::tempdir().unwrap();
        make(folder.path()).unwrap();
        let text = std::fs::read_to_string(folder.path().join("31.txt")).unwrap();
        assert!(text.len() as u64 >= MADE_FILE_BYTES);
        let words: std::collections::BTreeSet<&str> = text.split_whitespace().collect();
        assert!(words.len() > 1000 && text.lines().count() > 1000, "{}", words.len());
    }
}
