//! A key, the keys that follow from it, and sealed records.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, MAX_TAG_LEN, Nonce, UnboundKey};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};

pub(crate) const SALT_BYTES: usize = 16;

/// 256 secret bits.
#[derive(Clone)]
pub struct Key {
    bytes: [u8; 32],
    mac: hmac::Key,
}

impl Key {
    /// The key of these bytes.
    pub fn new(bytes: [u8; 32]) -> Self {
        Self { bytes, mac: hmac::Key::new(hmac::HMAC_SHA256, &bytes) }
    }

    /// One that nobody else has.
    pub fn random() -> Self {
        Self::new(system_random())
    }

    /// A key as files hold it: 32 bytes as they are, in hexadecimal or in base 64.
    pub fn parse(content: &[u8]) -> Option<Self> {
        if let Ok(bytes) = content.try_into() {
            return Some(Self::new(bytes));
        }
        // Leaves out line ends, byte order marks and the zeros of UTF-16.
        let text: Vec<u8> = content.iter().copied().filter(u8::is_ascii_graphic).collect();
        let bytes = if text.len() == 64 {
            let digit = |digit: u8| char::from(digit).to_digit(16).map(|it| it as u8);
            text.chunks(2)
                .map(|pair| Some(digit(pair[0])? << 4 | digit(pair[1])?))
                .collect::<Option<_>>()?
        } else {
            STANDARD.decode(text).ok()?
        };
        bytes.try_into().ok().map(Self::new)
    }

    /// The key in base 64.
    pub fn reveal(&self) -> String {
        STANDARD.encode(self.bytes)
    }

    /// What only holders of the key can compute of `input`; `purpose` keeps its uses apart.
    pub fn derive(&self, purpose: &'static str, input: &[u8]) -> [u8; 32] {
        let mut mac = hmac::Context::with_key(&self.mac);
        [purpose.as_bytes(), &[0], input].into_iter().for_each(|part| mac.update(part));
        mac.sign().as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    /// Encrypts a record, which grows by 32 bytes and opens only with the same `context`.
    #[cfg(feature = "node")]
    pub fn seal(&self, context: &[u8], plain: &[u8]) -> Vec<u8> {
        // Each entry of a log is a record, so the salt must cost no system call.
        self.seal_with_salt(rand::random(), context, plain)
    }

    fn seal_with_salt(&self, salt: [u8; SALT_BYTES], context: &[u8], plain: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::with_capacity(plain.len() + MAX_TAG_LEN + SALT_BYTES);
        self.seal_onto(&mut sealed, &salt, context, plain);
        sealed
    }

    /// Puts a sealed record behind what a buffer has.
    pub(crate) fn seal_onto(
        &self,
        buffer: &mut Vec<u8>,
        salt: &[u8; SALT_BYTES],
        context: &[u8],
        plain: &[u8],
    ) {
        let (key, nonce) = self.of_record(salt);
        let start = buffer.len();
        buffer.extend_from_slice(plain);
        let tag = key.seal_in_place_separate_tag(nonce, Aad::from(context), &mut buffer[start..]);
        buffer.extend_from_slice(tag.expect("a record has less than 64 GiB").as_ref());
        buffer.extend_from_slice(salt);
    }

    /// The record; nothing if key or context are others, or it was changed.
    pub fn open(&self, context: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (sealed, salt) = sealed.split_last_chunk()?;
        let ((key, nonce), mut plain) = (self.of_record(salt), sealed.to_vec());
        let length = key.open_in_place(nonce, Aad::from(context), &mut plain).ok()?.len();
        plain.truncate(length);
        Some(plain)
    }

    /// Another key, sealed with this one, as text.
    pub fn wrap(&self, other: &Self) -> String {
        STANDARD.encode(self.seal_with_salt(system_random(), b"key", &other.bytes))
    }

    /// The key that this one [wrapped](Self::wrap).
    pub fn unwrap_key(&self, text: &str) -> Option<Self> {
        self.open(b"key", &STANDARD.decode(text.trim()).ok()?)?.try_into().ok().map(Self::new)
    }

    /// Random nonces would wear one key out after 2^32 records, which a busy node writes in a day.
    pub(crate) fn of_record(&self, salt: &[u8; SALT_BYTES]) -> (LessSafeKey, Nonce) {
        let key =
            UnboundKey::new(&AES_256_GCM, &self.derive("record", salt)).expect("it has 32 bytes");
        (LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12]))
    }
}

fn system_random<const BYTES: usize>() -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    fill_random(&mut bytes);
    bytes
}

pub(crate) fn fill_random(bytes: &mut [u8]) {
    SystemRandom::new().fill(bytes).expect("every supported system has random numbers");
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(…)")
    }
}
