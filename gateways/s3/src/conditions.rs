//! Conditional requests (RFC 9110, section 13.2.2, as S3 applies it).

use hyper::header::{HeaderMap, HeaderValue, IF_RANGE};
use onefold_files::{Condition, FileInfo};
use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{S3Result, s3_error};

use crate::convert::http_date;
use crate::errors::not_implemented;

/// The conditions of one request on the object it reads.
#[derive(Debug, Default)]
pub(crate) struct ReadConditions {
    if_match: Option<EntityTags>,
    if_none_match: Option<EntityTags>,
    if_modified_since: Option<Timestamp>,
    if_unmodified_since: Option<Timestamp>,
}

/// Entity tags without quotes, or an asterisk.
#[derive(Debug)]
struct EntityTags(Vec<String>);

impl EntityTags {
    fn parse(text: &str) -> Self {
        let tags = text.split(',').map(|tag| {
            let tag = tag.trim();
            tag.strip_prefix("W/").unwrap_or(tag).trim_matches('"').to_owned()
        });
        Self(tags.collect())
    }

    fn matches(&self, etag: &str) -> bool {
        self.0.iter().any(|tag| tag == "*" || tag == etag)
    }
}

/// What the conditions say about an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Proceed,
    NotModified,
    PreconditionFailed,
}

impl ReadConditions {
    /// The conditions that headers with these names set, where `prefix` is that of those on the source
    /// of a copy. Dates that are none are ignored.
    pub(crate) fn from_headers(headers: &HeaderMap, prefix: &str) -> Self {
        let text = |name: &str| headers.get(format!("{prefix}{name}"))?.to_str().ok();
        let tags = |name: &str| text(name).filter(|text| !text.is_empty()).map(EntityTags::parse);
        let date = |name: &str| Timestamp::parse(TimestampFormat::HttpDate, text(name)?).ok();
        Self {
            if_match: tags("if-match"),
            if_none_match: tags("if-none-match"),
            if_modified_since: date("if-modified-since"),
            if_unmodified_since: date("if-unmodified-since"),
        }
    }

    /// Whether `If-Range`, if it is there, lets the range of a request count (RFC 9110, section 13.1.5).
    pub(crate) fn allow_range(headers: &HeaderMap, info: &FileInfo) -> bool {
        let Some(text) = headers.get(IF_RANGE).and_then(|value| value.to_str().ok()) else {
            return true;
        };
        match Timestamp::parse(TimestampFormat::HttpDate, text) {
            Ok(date) => date == http_date(info.modified),
            Err(_) => text.trim_matches('"') == info.etag,
        }
    }

    /// Whether there is any.
    pub(crate) fn is_empty(&self) -> bool {
        self.if_match.is_none()
            && self.if_none_match.is_none()
            && self.if_modified_since.is_none()
            && self.if_unmodified_since.is_none()
    }

    /// Judges the object. Entity tags take precedence over dates.
    pub(crate) fn judge(&self, info: &FileInfo) -> Verdict {
        let modified = http_date(info.modified);
        if let Some(condition) = &self.if_match {
            if !condition.matches(&info.etag) {
                return Verdict::PreconditionFailed;
            }
        } else if self.if_unmodified_since.as_ref().is_some_and(|since| modified > *since) {
            return Verdict::PreconditionFailed;
        }
        if let Some(condition) = &self.if_none_match {
            if condition.matches(&info.etag) {
                return Verdict::NotModified;
            }
        } else if self.if_modified_since.as_ref().is_some_and(|since| modified <= *since) {
            return Verdict::NotModified;
        }
        Verdict::Proceed
    }

    /// Checks the conditions on the source of a copy, where nothing can be answered "not modified".
    pub(crate) fn require(&self, info: &FileInfo) -> S3Result<()> {
        match self.judge(info) {
            Verdict::Proceed => Ok(()),
            Verdict::NotModified | Verdict::PreconditionFailed => Err(s3_error!(
                PreconditionFailed,
                "at least one of the conditions on the source does not hold"
            )),
        }
    }
}

/// The condition of a request on the object that it writes.
///
/// # Errors
/// `NotImplemented` for what S3 does not implement either: `If-None-Match` with a tag, `If-Match`
/// with `*`, or both.
pub(crate) fn write_condition(headers: &HeaderMap) -> S3Result<Condition> {
    let text = |name: &str| headers.get(name).filter(|value| !value.is_empty());
    let tags =
        |value: &HeaderValue| EntityTags::parse(&String::from_utf8_lossy(value.as_bytes())).0;
    let given = (text("if-match").map(tags), text("if-none-match").map(tags));
    match (given.0.as_deref(), given.1.as_deref()) {
        (None, None) => Ok(Condition::Always),
        (None, Some([any])) if any == "*" => Ok(Condition::IfAbsent),
        (Some([etag]), None) if etag != "*" => Ok(Condition::IfMatch(etag.clone())),
        _ => Err(not_implemented("this combination of If-Match and If-None-Match")),
    }
}

#[cfg(test)]
mod tests {
    use onefold_files::Attributes;
    use onefold_types::Timestamp as Time;

    use super::*;

    /// One second and a bit after the date below.
    const MODIFIED: Time = Time(1_445_412_481_700);
    const BEFORE: &str = "Wed, 21 Oct 2015 07:28:00 GMT";
    const SHOWN: &str = "Wed, 21 Oct 2015 07:28:01 GMT";

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pairs = pairs.iter();
        pairs.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    fn judge(pairs: &[(&'static str, &'static str)]) -> Verdict {
        let info = FileInfo {
            size: 1,
            etag: "aa".to_owned(),
            modified: MODIFIED,
            attributes: Attributes::default(),
        };
        ReadConditions::from_headers(&headers(pairs), "").judge(&info)
    }

    #[test]
    fn entity_tags_take_precedence_over_dates() {
        let matching = [("if-match", "\"aa\""), ("if-unmodified-since", BEFORE)];
        assert_eq!(judge(&matching), Verdict::Proceed);
        let same = [("if-none-match", "\"aa\""), ("if-modified-since", BEFORE)];
        assert_eq!(judge(&same), Verdict::NotModified);
        let other = [("if-none-match", "\"bb\""), ("if-modified-since", SHOWN)];
        assert_eq!(judge(&other), Verdict::Proceed);
    }

    #[test]
    fn one_of_several_entity_tags_is_enough() {
        assert_eq!(judge(&[("if-none-match", "\"bb\", W/\"aa\"")]), Verdict::NotModified);
        assert_eq!(judge(&[("if-match", "bb,cc")]), Verdict::PreconditionFailed);
        assert_eq!(judge(&[("if-match", "*")]), Verdict::Proceed);
    }

    #[test]
    fn dates_count_in_whole_seconds() {
        assert_eq!(judge(&[("if-modified-since", SHOWN)]), Verdict::NotModified);
        assert_eq!(judge(&[("if-unmodified-since", SHOWN)]), Verdict::Proceed);
        assert_eq!(judge(&[("if-unmodified-since", BEFORE)]), Verdict::PreconditionFailed);
        assert_eq!(judge(&[("if-unmodified-since", "0")]), Verdict::Proceed);
    }

    #[test]
    fn a_write_condition_is_one_that_the_namespace_can_check_atomically() {
        let condition = |name, value| write_condition(&headers(&[(name, value)])).ok();
        assert_eq!(condition("if-none-match", "*"), Some(Condition::IfAbsent));
        assert_eq!(condition("if-match", "\"aa\""), Some(Condition::IfMatch("aa".to_owned())));
        assert_eq!(condition("if-none-match", "\"aa\""), None);
        assert_eq!(condition("if-match", "*"), None);
        assert_eq!(write_condition(&HeaderMap::new()).unwrap(), Condition::Always);
    }
}
