//! Secondary sort: keys of several fields, partitioned by some and sorted by others.

use std::collections::BTreeSet;
use std::fs;

use super::tests::{Place, streaming};
use crate::{JobSpec, Program, Setting};

pub(super) fn with(mut spec: JobSpec, settings: &[(Setting, &str)]) -> JobSpec {
    for (setting, value) in settings {
        spec.configure(*setting, value);
    }
    spec
}

fn parts(place: &Place) -> [String; 3] {
    let read = |part| fs::read_to_string(place.path(&format!("out/part-r-{part:05}")));
    [0, 1, 2].map(|part| read(part).expect("a part"))
}

#[test]
fn each_sensor_is_in_one_part_with_its_readings_in_falling_order() {
    let mut readings: Vec<(i32, i32)> = (0..90).map(|n| (n % 11, n * 37 % 101 - 50)).collect();
    let line = |(sensor, reading): &(i32, i32)| format!("s{sensor}\t{reading}\tok\n");
    let place = Place::new(&[("a", readings.iter().map(line).collect::<String>().as_bytes())]);
    readings.sort_by_key(|(sensor, reading)| (sensor.to_string(), -reading));
    for command in [None, Some("cat")] {
        let settings = [
            (Setting::MapKeyFields, "2"),
            (Setting::PartitionBy, "-k1,1"),
            (Setting::SortBy, "-k1,1 -k2,2nr"),
        ];
        let mut spec = with(place.spec(streaming("cat", command, command)), &settings);
        (spec.split_bytes, spec.overwrite) = (500, true);
        place.succeed(spec);
        let mut lines = 0;
        for part in parts(&place) {
            let sensors: BTreeSet<&str> =
                part.lines().flat_map(|it| it.split('\t').next()).collect();
            let own = readings.iter().filter(|it| sensors.contains(format!("s{}", it.0).as_str()));
            assert_eq!(part, own.map(line).collect::<String>());
            assert!((1..11).contains(&sensors.len()));
            lines += part.lines().count();
        }
        assert_eq!(lines, readings.len());
    }
}

#[test]
fn a_reducer_gets_a_tab_behind_the_key_whatever_separates_fields() {
    let place = Place::new(&[("a", b"x.10.b.c\nx.9.a\nx\n")]);
    let settings = [
        (Setting::MapKeyFields, "2"),
        (Setting::MapOutputSeparator, "."),
        (Setting::KeySeparator, "."),
        (Setting::PartitionBy, "-k1,1"),
        (Setting::SortBy, "-k2n"),
    ];
    place.succeed(with(place.spec(streaming("cat", None, Some("cat"))), &settings));
    assert_eq!(parts(&place).concat(), "x\t\nx.9\ta\nx.10\tb.c\n");
}

#[test]
fn settings_that_cannot_be_heeded_are_refused() {
    let place = Place::new(&[("a", b"x\n")]);
    let plain = place.spec(streaming("cat", None, None));
    for (spec, setting, value, words) in [
        (plain.clone(), Setting::MapKeyFields, "0", "stream.num.map.output.key.fields"),
        (plain.clone(), Setting::SortBy, "-k2g", "keycomparator.options"),
        (plain.clone(), Setting::KeySeparator, r"\t", "the separator itself"),
        (plain.clone(), Setting::Compress, "yes", "true or false"),
        (plain, Setting::Columns, "a", "csv"),
        (place.spec(Program::WordCount), Setting::SortBy, "-r", "built-in"),
    ] {
        let error = place.run(with(spec, &[(setting, value)])).expect_err(words).to_string();
        assert!(error.contains(words), "{error}");
    }
}
