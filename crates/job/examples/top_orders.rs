//! The largest orders of each country: a join with a side file, secondary sort, a parameter and a counter.

use std::cmp::Reverse;
use std::collections::HashMap;

use onefold_job::{
    ByFirst, Context, Emitter, Job, Mapper, Output, Record, Reducer, Result, Values,
};

/// A country and an order's total, the largest first.
type Key = (String, Reverse<f64>);

#[derive(Default)]
struct Orders {
    countries: HashMap<String, String>,
}

impl Mapper for Orders {
    type Key = Key;
    type Value = u64;

    fn start(&mut self, context: &mut Context) -> Result {
        for line in context.side_text("cities.tsv")?.lines().filter(|line| !line.is_empty()) {
            let (city, country) = line.split_once('\t').ok_or("a city has no country")?;
            self.countries.insert(city.to_owned(), country.to_owned());
        }
        Ok(())
    }

    fn map(&mut self, record: Record, out: &mut Emitter<Self>) -> Result {
        let [id, city, total] = record.fields()?;
        match self.countries.get(city) {
            Some(country) => out.emit((country, Reverse(total.parse::<f64>()?)), id.parse()?),
            None => out.count("unknown cities", 1),
        }
        Ok(())
    }
}

#[derive(Default)]
struct Top {
    wanted: usize,
    country: String,
    written: usize,
}

impl Reducer<Key, u64> for Top {
    fn start(&mut self, context: &mut Context) -> Result {
        self.wanted = context.parameter("top")?.unwrap_or(3);
        Ok(())
    }

    fn reduce(&mut self, (country, total): Key, ids: Values<u64>, out: &mut Output) -> Result {
        if country != self.country {
            (self.country, self.written) = (country, 0);
        }
        for id in ids.take(self.wanted - self.written) {
            out.write((&self.country, id, total));
            self.written += 1;
        }
        Ok(())
    }
}

pub(crate) fn job() -> Job<impl Mapper> {
    Job::new(Orders::default()).partitioner(ByFirst).reducer(Top::default())
}

onefold_job::export!(job);

#[test]
fn finds_the_largest_orders() -> Result {
    let outcome = onefold_job::Testing::new(job)
        .side_file("cities.tsv", "Lyon\tFR\nParis\tFR\nOslo\tNO\n")
        .parameter("top", 2)
        .input("monday", "1\tLyon\t9.5\n2\tOslo\t7\n3\tAtlantis\t1\n")
        .input("tuesday", "4\tParis\t100\n5\tLyon\t9.5\n")
        .run()?;
    assert_eq!(outcome.text(), "FR\t4\t100\nFR\t1\t9.5\nNO\t2\t7\n");
    assert_eq!(outcome.counters["unknown cities"], 1);
    Ok(())
}
