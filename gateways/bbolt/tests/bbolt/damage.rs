//! Mutations of good files, by the scripts in `corpus/scripts` and by a fuzzer.
//!
//! A script is lines of text. The first names the file: `etcd` (made by a real one) or `tall` (made
//! here). The others change it: `cut BYTES`, `flip PLACE BIT`, `set PLACE VALUE` (one byte), `root
//! PAGE` (in both meta pages, with right checksums), and of a page `page P number|kind|count|overflow
//! VALUE` and `element P INDEX FIELD VALUE` (one of its four fields of 32 bits; `itself` is the
//! page's number). `first-branch` and `first-leaf` name pages, too. The last line says what must come
//! of it: `refused`, or `kept` (the same pairs as before).
//!
//! Whatever the damage, reading ends, and never with more than the file can hold.

use onefold_fuzz::{Target, corpus};

use super::{read, tall, written};

const PAGE: usize = 4096;

struct File(Vec<u8>);

impl File {
    fn made(name: &str) -> Self {
        Self(match name {
            "etcd" => include_bytes!("../data/etcd-3.4-snapshot.db").to_vec(),
            "tall" => tall(),
            other => panic!("there is no file {other:?}"),
        })
    }

    fn put(&mut self, place: usize, bytes: &[u8]) {
        if let Some(target) = self.0.get_mut(place..place + bytes.len()) {
            target.copy_from_slice(bytes);
        }
    }

    /// The page that a word means, if there is one.
    fn page(&self, word: &str) -> Option<usize> {
        let flags = match word {
            "first-branch" => 1,
            "first-leaf" => 2,
            number => return Some(number.parse().unwrap()),
        };
        let mut pages = self.0.as_chunks::<PAGE>().0.iter().enumerate();
        let is_head = |at: usize, page: &[u8]| page[..8] == (at as u64).to_le_bytes();
        let found = pages.find(|(at, page)| page[8] == flags && is_head(*at, *page))?;
        Some(found.0)
    }

    fn line(&mut self, line: &str) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let number = |at: usize| words[at].parse::<u64>().unwrap();
        let place = |at: usize| usize::try_from(number(at)).unwrap();
        match words[0] {
            "cut" => self.0.truncate(place(1)),
            "flip" if !self.0.is_empty() => {
                let at = place(1) % self.0.len();
                self.0[at] ^= 1 << (number(2) % 8);
            }
            "set" => self.put(place(1), &[number(2) as u8]),
            "root" if self.0.len() >= 2 * PAGE => {
                for meta in [0, PAGE] {
                    self.put(meta + 32, &number(1).to_le_bytes());
                }
                repair(&mut self.0);
            }
            "page" => {
                let Some(page) = self.page(words[1]).map(|page| page * PAGE) else { return };
                let value = number(3).to_le_bytes();
                match words[2] {
                    "number" => self.put(page, &value),
                    "kind" => self.put(page + 8, &value[..2]),
                    "count" => self.put(page + 10, &value[..2]),
                    "overflow" => self.put(page + 12, &value[..4]),
                    other => panic!("a page has no {other:?}"),
                }
            }
            "element" => {
                let Some(page) = self.page(words[1]) else { return };
                let value = if words[4] == "itself" { page as u64 } else { number(4) };
                let element = page * PAGE + 16 + 16 * place(2);
                self.put(element + 4 * place(3), &value.to_le_bytes()[..4]);
            }
            "flip" | "root" => {}
            other => panic!("unknown line {other:?}"),
        }
    }
}

/// Corrects the checksums of both meta pages.
fn repair(file: &mut [u8]) {
    for meta in file.as_chunks_mut::<PAGE>().0.iter_mut().take(2) {
        let hash = meta[16..72].iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
        meta[72..80].copy_from_slice(&hash.to_le_bytes());
    }
}

/// Runs a script; says what is wrong when what came of it is not what it says.
fn replay(script: &str) -> Result<(), String> {
    let mut lines: Vec<&str> = script.lines().filter(|line| !line.starts_with('#')).collect();
    let (first, last) = (lines.remove(0), lines.pop().unwrap());
    let mut file = File::made(first);
    lines.iter().for_each(|line| file.line(line));
    match (last, read(&file.0)) {
        ("refused", Err(error)) if error.to_string().lines().count() == 1 => Ok(()),
        ("kept", Ok(found)) if found == read(&File::made(first).0).unwrap() => Ok(()),
        (_, outcome) => {
            let outcome = outcome.map(|buckets| buckets.len()).map_err(|error| error.to_string());
            Err(format!("expected {last}, got {outcome:?} buckets"))
        }
    }
}

#[test]
fn every_script_of_the_corpus_ends_as_it_says() {
    for (name, script) in corpus("scripts") {
        replay(&script).unwrap_or_else(|wrong| panic!("{name}: {wrong}"));
    }
}

#[test]
fn fuzz_file() {
    // Several leaves below a branch, one of which overflows its page.
    let pair = |at: u16| (at.to_be_bytes().to_vec(), vec![0; if at == 7 { 5000 } else { 20 }]);
    let branched = written(&[("empty", Vec::new()), ("pairs", (0..300).map(pair).collect())]);
    Target::new("file", [File::made("etcd").0, branched]).repair(repair).run(|file| {
        // Damage that is not noticed can only change what is there, not make it endless.
        read(file).inspect(|buckets| {
            let pairs: usize = buckets.iter().map(|(_, pairs)| pairs.len()).sum();
            assert!(pairs <= buckets.len() * file.len() / 16, "{pairs} pairs");
        })
    });
}
