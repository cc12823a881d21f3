//! Emits each record with its offset, and misbehaves where a record says so.

use std::hint::black_box;

use onefold_job::{Emitter, Job, Mapper, Record, Result};

struct Faulty;

impl Mapper for Faulty {
    type Key = Vec<u8>;
    type Value = u64;

    fn map(&mut self, record: Record, out: &mut Emitter<Self>) -> Result {
        out.emit(record.bytes(), record.offset());
        out.count("seen", 1);
        match record.bytes() {
            b"error" => return Err("no good".into()),
            b"panic" => panic!("out of luck"),
            b"trap" => std::process::abort(),
            b"recurse" => out.log(recurse(0)),
            b"loop" => loop {
                black_box(());
            },
            b"log" => loop {
                out.log(record.file());
            },
            b"grow" => loop {
                black_box(vec![1_u8; 1 << 20].leak());
            },
            b"emit" => loop {
                out.emit(record.bytes(), 0);
            },
            b"count" => (0..u64::MAX).for_each(|name| out.count(&name.to_string(), 1)),
            [b'<', name @ ..] => out.emit(out.side_text(str::from_utf8(name)?)?.as_bytes(), 0),
            _ => {}
        }
        Ok(())
    }
}

fn recurse(depth: u64) -> u64 {
    if black_box(true) { black_box(recurse(depth + 1)) } else { depth }
}

onefold_job::export!(|| Job::new(Faulty));
