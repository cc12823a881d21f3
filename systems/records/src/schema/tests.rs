use super::*;

/// An older release refuses an image with another record, and would not close it. So a change needs a new format of images.
#[test]
fn images_carry_what_those_of_the_releases_carry() {
    let released = [
        "mapreduce/active/",
        "mapreduce/done/",
        "mapreduce/garbage/",
        "mapreduce/next",
        "mapreduce/plan/",
        "mapreduce/spec/",
        "mapreduce/split/",
        "mapreduce/state/",
        "mapreduce/token/",
        "replicas/",
        "s3/",
        "security/user",
        "services/",
    ];
    assert_eq!(carried(), released);
    assert_eq!(live(), ["mapreduce/active/", "mapreduce/garbage/", "services/"]);
}

#[test]
fn images_treat_each_entry_as_its_fate_says() {
    for entry in ALL {
        let is_among = |prefixes: Vec<&str>| prefixes.iter().any(|key| entry.key.starts_with(key));
        assert_eq!(is_among(carried()), entry.fate != Fate::Stays, "{}", entry.key);
        assert_eq!(is_among(live()), entry.fate == Fate::Live, "{}", entry.key);
    }
}

#[test]
fn no_key_is_listed_twice() {
    for entry in ALL {
        assert_eq!(ALL.iter().filter(|other| other.key == entry.key).count(), 1, "{}", entry.key);
    }
}

#[test]
fn held_keys_are_read_before_all_that_are_carried() {
    assert!(carried().iter().all(|prefix| HELD.prefix < *prefix));
}

#[test]
fn a_key_has_the_fate_of_its_entry() {
    assert_eq!(fate_of(b"security/users/ada"), Some(Fate::Carried));
    assert_eq!(fate_of(b"parity"), Some(Fate::Stays));
    assert_eq!(fate_of(b"parity/2"), None);
}
