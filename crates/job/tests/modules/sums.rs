//! Adds up lines `KEY<TAB>NUMBER` without a combiner, and fails on a negative sum.

use onefold_job::{Emitter, Job, Mapper, Output, Record, Reducer, Result, Values};

struct Sums;

impl Mapper for Sums {
    type Key = i32;
    type Value = i64;

    fn map(&mut self, record: Record, out: &mut Emitter<Self>) -> Result {
        let [key, number] = record.fields()?;
        out.emit(key.parse::<i32>()?, number.parse()?);
        Ok(())
    }
}

impl Reducer<i32, i64> for Sums {
    fn reduce(&mut self, key: i32, numbers: Values<i64>, out: &mut Output) -> Result {
        out.write((key, u64::try_from(numbers.sum::<i64>())?));
        Ok(())
    }
}

onefold_job::export!(|| Job::new(Sums).reducer(Sums));
