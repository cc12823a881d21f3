//! The correction of flipped bits in blocks and large values.

use std::fs;

use onefold_table::{Batch, FjallTable, Table, TableOptions};

use crate::folder::files;

#[test]
fn one_flipped_bit_in_a_record_is_corrected_and_two_are_left_as_they_are() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let table = FjallTable::open(path, TableOptions::default()).unwrap();
    let mut batch = Batch::new();
    batch.put("small", "value");
    batch.put("large", "value".repeat(600));
    table.write(batch).unwrap();
    drop(table);

    for kind in ["1/tables", "1/blobs"] {
        let file = files(path).into_iter().find(|file| file.parent().unwrap().ends_with(kind));
        let file = file.unwrap();
        let written = fs::read(&file).unwrap();
        // These are the magic, the checksum, a value's two lengths and the payload.
        for at in [0, 10, 28, 34, 50] {
            let mut damaged = written.clone();
            damaged[at] ^= 0b01;
            fs::write(&file, &damaged).unwrap();
            assert_eq!(FjallTable::correct_flips(path).unwrap().len(), 1, "{kind} at {at}");
            assert_eq!(fs::read(&file).unwrap(), written);

            damaged[at] ^= 0b10;
            fs::write(&file, &damaged).unwrap();
            assert!(FjallTable::correct_flips(path).unwrap().is_empty());
            assert_eq!(fs::read(&file).unwrap(), damaged);
        }
        fs::write(&file, written).unwrap();
    }
    FjallTable::verify(path, 0).unwrap();
}
