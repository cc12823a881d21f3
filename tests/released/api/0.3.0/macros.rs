//! The macros of release 0.3.0, with each kind of argument, and a job whose result depends on how keys
//! are encoded and partitioned. Never edit it: mend what broke it.
#![allow(dead_code)]

use std::cmp::Reverse;

use onefold_job::{ByFirst, Emitter, Job, Mapper, Record, Result, Sum};

struct Lengths;

impl Mapper for Lengths {
    type Key = (String, Reverse<i32>);
    type Value = u64;

    fn map(&mut self, record: Record, out: &mut Emitter<Self>) -> Result {
        for word in record.words()? {
            out.count("words", 1);
            out.emit((&word[..1], Reverse(i32::try_from(word.len())?)), 1);
        }
        Ok(())
    }
}

fn job() -> Job<impl Mapper> {
    Job::new(Lengths).combiner(Sum).partitioner(ByFirst)
}

fn job_of_closures() -> Job<Lengths> {
    Job::new(Lengths)
        .combiner(|total: &mut u64, value: u64| *total += value)
        .partitioner(|_: &(String, Reverse<i32>), _: u32| 0)
}

onefold_job::export!(job);
onefold_job::export!(self::job_of_closures);
onefold_job::export!(|| Job::new(Lengths));

#[derive(Default)]
struct Idle;

impl onefold_service::Service for Idle {}

#[derive(Default)]
struct Holding<T>(T);

impl<T: Default> onefold_service::Service for Holding<T> {}

onefold_service::export!(Idle);
onefold_service::export!(self::Holding<Vec<u8>>);

#[test]
fn a_job_writes_the_same_parts() -> Result {
    let text = "to be or not to be that is the question";
    let outcome = onefold_job::Testing::new(job).input("hamlet", text).reducers(3).run()?;
    let parts = Vec::from_iter(outcome.parts.iter().map(|part| String::from_utf8_lossy(part)));
    assert_eq!(
        parts,
        ["o\t2\t1\nq\t8\t1\n", "b\t2\t2\ni\t2\t1\nt\t4\t1\nt\t3\t1\nt\t2\t2\n", "n\t3\t1\n"]
    );
    assert_eq!(outcome.counters["words"], 10);
    Ok(())
}
