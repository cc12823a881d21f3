//! The expected bytes were computed with OpenSSL from `docs/formats/encryption.md`.

use std::os::unix::fs::FileExt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::*;

const TEXT: &[u8] = b"a secret of some length";

fn key() -> Key {
    Key::new([7; 32])
}

#[test]
fn a_record_opens_only_whole_and_in_its_place() {
    let sealed = STANDARD
        .decode("zsCe3aqgknrLt1zB5SB6LIQJiCF8ssXJoRaMsrocXOgptcqiLL0vAQEBAQEBAQEBAQEBAQEBAQ==")
        .unwrap();
    assert_eq!(key().open(b"here", &sealed).unwrap(), TEXT);
    assert_eq!(key().open(b"there", &sealed), None);
    assert_eq!(Key::random().open(b"here", &sealed), None);
    for at in 0..sealed.len() {
        let mut changed = sealed.clone();
        changed[at] ^= 1;
        assert_eq!(key().open(b"here", &changed), None);
        assert_eq!(key().open(b"here", &sealed[..at]), None);
    }
    assert_ne!(key().seal(b"", TEXT), key().seal(b"", TEXT));
}

#[test]
fn new_keys_and_their_wrappings_differ_each_time() {
    let new = Key::random();
    assert_ne!(new.reveal(), Key::random().reveal());
    let wrapped = key().wrap(&new);
    assert_ne!(wrapped, key().wrap(&new));
    assert_eq!(key().unwrap_key(&wrapped).unwrap().reveal(), new.reveal());
}

#[test]
fn a_file_is_written_and_read_anywhere() {
    let raw = tempfile::tempfile().unwrap();
    raw.write_all_at(&[1; 16], 0).unwrap();
    let file = VaultFile::resume(&Vault::new(key()), raw).unwrap();
    file.write_all_at(&TEXT[5..], 5).unwrap();
    file.write_all_at(&TEXT[..5], 0).unwrap();
    let mut read = [0; TEXT.len()];
    file.raw().read_exact_at(&mut read, 4096).unwrap();
    assert_eq!(STANDARD.encode(read), "IVhGm4X6CM603bygtV4YUPoKqsVp9Zo=");
    assert_eq!(file.read_at(&mut read, 17).unwrap(), 6);
    assert_eq!(&read[..6], b"length");
    // Not every file system offers it.
    assert!(file.read_cached_at(17, 6).is_none_or(|read| read == b"length"));
    assert_eq!(file.read_cached_at(17, 7), None);
}

#[test]
fn sectors_are_those_of_xts() {
    let mut bytes = TEXT.to_vec();
    Sectors::new(&key(), 3).encrypt(8192, &mut bytes);
    assert_eq!(STANDARD.encode(&bytes), "zG1wMxZVKsq5ekLnuYP3re7LNaXh+94=");
}

#[test]
fn keys_are_read_as_people_save_them() {
    let utf16 = |text: String| text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let saved = [
        vec![7; 32],
        ("07".repeat(32) + "\n").into_bytes(),
        utf16(format!("\u{feff}{}\r\n", key().reveal())),
    ];
    for content in saved {
        assert_eq!(Key::parse(&content).unwrap().reveal(), key().reveal());
    }
    assert!(Key::parse(b"a password").is_none());
}
