//! Jobs as a unit test runs them.

use onefold_job::{Emitter, Job, Mapper, Output, Record, Reducer, Result, Sum, Testing, Values};

/// Words by their length.
struct Lengths;

impl Mapper for Lengths {
    type Key = usize;
    type Value = Vec<String>;

    fn map(&mut self, record: Record, out: &mut Emitter<Self>) -> Result {
        record.words()?.for_each(|word| out.emit(word.len(), vec![word.to_owned()]));
        Ok(())
    }

    fn finish(&mut self, out: &mut Emitter<Self>) -> Result {
        out.emit(0, vec!["end".to_owned()]);
        out.log("finished");
        Ok(())
    }
}

#[test]
fn closures_combine_in_order_and_partition() -> Result {
    let job = || {
        Job::new(Lengths)
            .combiner(|all: &mut Vec<String>, more| all.extend(more))
            .partitioner(|length: &usize, _| u32::from(*length > 1))
    };
    let outcome = Testing::new(job).input("a", "z yy\r\nx").input("b", "w").reducers(2).run()?;
    assert_eq!(outcome.parts, ["0\tend\tend\n1\tz\tx\tw\n", "2\tyy\n"].map(str::as_bytes));
    assert_eq!(outcome.log, ["finished"; 2]);
    Ok(())
}

struct Short;

impl<V> Reducer<usize, V> for Short {
    fn reduce(&mut self, length: usize, _: Values<V>, _: &mut Output) -> Result {
        if length > 2 { Err("too long".into()) } else { Ok(()) }
    }
}

#[test]
fn errors_name_the_record_or_the_key() {
    let error = |input: &[u8]| {
        let run = Testing::new(|| Job::new(Lengths).reducer(Short)).input("a", input);
        run.run().unwrap_err().to_string()
    };
    assert!(error(b"ok\n\xff").starts_with("reading a: at record 2: the record is not UTF-8"));
    assert_eq!(error(b"a b c four"), r#"at the key "4": too long"#);
}

#[test]
#[should_panic(expected = "a sum overflows")]
fn a_sum_does_not_wrap_around() {
    onefold_job::Combiner::combine(&Sum, &mut (0.5_f64, u32::MAX), (0.5, 1));
}
