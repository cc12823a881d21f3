//! Counts the words between white space.

use onefold_job::{Emitter, Job, Mapper, Record, Result, Sum};

struct Words;

impl Mapper for Words {
    type Key = String;
    type Value = u64;

    fn map(&mut self, record: Record, out: &mut Emitter<Self>) -> Result {
        record.words()?.for_each(|word| out.emit(word, 1));
        Ok(())
    }
}

pub(crate) fn job() -> Job<impl Mapper> {
    Job::new(Words).combiner(Sum)
}

onefold_job::export!(job);

#[test]
fn counts_words() -> Result {
    let outcome = onefold_job::Testing::new(job).input("hamlet", "to be or\nnot to be").run()?;
    assert_eq!(outcome.text(), "be\t2\nnot\t1\nor\t1\nto\t2\n");
    Ok(())
}
