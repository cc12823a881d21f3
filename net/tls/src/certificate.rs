//! The fields of a certificate that rustls does not hand out (RFC 5280, section 4.1). Nothing is
//! verified here.

use std::time::{SystemTime, UNIX_EPOCH};

use rustls::pki_types::alg_id::RSA_ENCRYPTION;
use yasna::models::{ObjectIdentifier, TaggedDerValue};
use yasna::tags::{TAG_GENERALIZEDTIME, TAG_TELETEXSTRING, TAG_UTCTIME};
use yasna::{ASN1Error, ASN1ErrorKind, ASN1Result, BERReader, Tag};

pub(crate) const COMMON_NAME: [u64; 4] = [2, 5, 4, 3];
pub(crate) const ORGANIZATION: [u64; 4] = [2, 5, 4, 10];
pub(crate) const UNIT: [u64; 4] = [2, 5, 4, 11];
pub(crate) const GENERATION: [u64; 4] = [2, 5, 4, 44];

pub(crate) struct Certificate {
    pub(crate) from: SystemTime,
    pub(crate) until: SystemTime,
    issuer: Vec<(ObjectIdentifier, TaggedDerValue)>,
    subject: Vec<(ObjectIdentifier, TaggedDerValue)>,
    /// The `SubjectPublicKeyInfo`, as DER.
    pub(crate) public_key: Vec<u8>,
}

impl Certificate {
    pub(crate) fn parse(der: &[u8]) -> Option<Self> {
        yasna::parse_der(elements(der)?.first()?, Self::read_signed).ok()
    }

    fn read_signed(signed: BERReader<'_, '_>) -> ASN1Result<Self> {
        signed.read_sequence(|fields| {
            fields
                .read_optional(|version| version.read_tagged(Tag::context(0), |it| it.read_u8()))?;
            let _serial_number = fields.next().read_der()?;
            let _algorithm = fields.next().read_der()?;
            // An issuer that cannot be read only hides when its CA expires.
            let issuer = yasna::parse_der(&fields.next().read_der()?, name).unwrap_or_default();
            let (from, until) =
                fields.next().read_sequence(|it| Ok((time(it.next())?, time(it.next())?)))?;
            let subject = name(fields.next())?;
            let public_key = fields.next().read_der()?;
            while fields.read_optional(|rest| rest.read_der())?.is_some() {}
            Ok(Self { from, until, issuer, subject, public_key })
        })
    }

    /// The subject's attributes of one kind.
    pub(crate) fn names(&self, kind: [u64; 4]) -> impl Iterator<Item = &str> {
        self.subject.iter().filter(move |(id, _)| *id.components() == kind).filter_map(
            |(_, value)| match value.tag() {
                // Older OpenSSL writes names with `_` or `@` so.
                TAG_TELETEXSTRING => str::from_utf8(value.value()).ok(),
                _ => value.as_str(),
            },
        )
    }

    /// The key without the name of its algorithm.
    pub(crate) fn raw_public_key(&self) -> Option<Vec<u8>> {
        let [_, key] = elements(&self.public_key)?.try_into().ok()?;
        Some(yasna::parse_der(&key, |reader| reader.read_bitvec_bytes()).ok()?.0)
    }

    /// The length of the modulus, if the key is one of RSA.
    pub(crate) fn rsa_bits(&self) -> Option<usize> {
        let [algorithm, key] = elements(&self.public_key)?.try_into().ok()?;
        algorithm.ends_with(&RSA_ENCRYPTION).then_some(())?;
        let (key, _) = yasna::parse_der(&key, |it| it.read_bitvec_bytes()).ok()?;
        let (modulus, _) =
            yasna::parse_der(elements(&key)?.first()?, |it| it.read_bigint_bytes()).ok()?;
        Some(8 * modulus.iter().skip_while(|byte| **byte == 0).count())
    }

    pub(crate) fn names_as_issuer(&self, authority: &Self) -> bool {
        self.issuer == authority.subject
    }

    pub(crate) fn is_valid_now(&self) -> bool {
        (self.from..=self.until).contains(&SystemTime::now())
    }
}

fn name(reader: BERReader<'_, '_>) -> ASN1Result<Vec<(ObjectIdentifier, TaggedDerValue)>> {
    Ok(reader.collect_sequence_of(|set| set.collect_set_of(attribute))?.concat())
}

/// The elements of a `SEQUENCE`, each as DER.
pub(crate) fn elements(der: &[u8]) -> Option<Vec<Vec<u8>>> {
    yasna::parse_der(der, |all| all.collect_sequence_of(|it| it.read_der())).ok()
}

fn attribute(reader: BERReader<'_, '_>) -> ASN1Result<(ObjectIdentifier, TaggedDerValue)> {
    reader.read_sequence(|it| Ok((it.next().read_oid()?, it.next().read_tagged_der()?)))
}

fn time(reader: BERReader<'_, '_>) -> ASN1Result<SystemTime> {
    let field = reader.read_tagged_der()?;
    parse_time(field.tag(), field.value()).ok_or(ASN1Error::new(ASN1ErrorKind::Invalid))
}

/// Reads `YYMMDDhhmmssZ` or `YYYYMMDDhhmmssZ` (section 4.1.2.5). A time before 1970 counts as the start of 1970.
fn parse_time(tag: Tag, bytes: &[u8]) -> Option<SystemTime> {
    let text = str::from_utf8(bytes).ok()?;
    let century = match tag {
        TAG_GENERALIZEDTIME => "",
        TAG_UTCTIME if text < "50" => "20",
        TAG_UTCTIME => "19",
        _ => return None,
    };
    let text = format!("{century}{text}");
    let year: u16 = text.get(..4)?.parse().ok()?;
    if year < 1970 {
        return Some(UNIX_EPOCH);
    }
    let date = format!("{year}-{}-{}", text.get(4..6)?, text.get(6..8)?);
    let time = format!("{}:{}:{}", text.get(8..10)?, text.get(10..12)?, text.get(12..)?);
    humantime::parse_rfc3339(&format!("{date}T{time}")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(tag: Tag, text: &str) -> Option<u64> {
        let time = parse_time(tag, text.as_bytes())?;
        Some(time.duration_since(UNIX_EPOCH).unwrap().as_secs())
    }

    #[test]
    fn both_forms_of_a_time_are_read() {
        assert_eq!(seconds(TAG_UTCTIME, "491231235959Z"), Some(2_524_607_999));
        assert_eq!(seconds(TAG_UTCTIME, "990101000000Z"), Some(915_148_800));
        assert_eq!(seconds(TAG_GENERALIZEDTIME, "20500101000000Z"), Some(2_524_608_000));
        assert_eq!(seconds(TAG_GENERALIZEDTIME, "20500101000000.5Z"), Some(2_524_608_000));
        // The end of a certificate that never expires.
        assert_eq!(seconds(TAG_GENERALIZEDTIME, "99991231235959Z"), Some(253_402_300_799));
        assert_eq!(seconds(TAG_UTCTIME, "500101000000Z"), Some(0));
        assert_eq!(seconds(TAG_GENERALIZEDTIME, "00010101000000Z"), Some(0));
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for text in ["", "260230000000Z", "2601010000Z", "260101000000", "26010é00000Z"] {
            assert_eq!(seconds(TAG_UTCTIME, text), None, "{text}");
        }
        assert_eq!(seconds(TAG_TELETEXSTRING, "260101000000Z"), None);
    }
}
