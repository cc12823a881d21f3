//! The fields that a client can name by a number (RFC 7541, sections 2.3 and 4, appendix A).

use alloc::collections::VecDeque;

use super::Field;

/// Most bytes of the dynamic table: what a client may assume without being told.
pub(crate) const BYTES_MAX: usize = 4096;

#[rustfmt::skip]
const STATIC: [(&str, &str); 61] = [
    (":authority", ""), (":method", "GET"), (":method", "POST"), (":path", "/"),
    (":path", "/index.html"), (":scheme", "http"), (":scheme", "https"), (":status", "200"),
    (":status", "204"), (":status", "206"), (":status", "304"), (":status", "400"),
    (":status", "404"), (":status", "500"), ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"), ("accept-language", ""), ("accept-ranges", ""),
    ("accept", ""), ("access-control-allow-origin", ""), ("age", ""), ("allow", ""),
    ("authorization", ""), ("cache-control", ""), ("content-disposition", ""),
    ("content-encoding", ""), ("content-language", ""), ("content-length", ""),
    ("content-location", ""), ("content-range", ""), ("content-type", ""), ("cookie", ""),
    ("date", ""), ("etag", ""), ("expect", ""), ("expires", ""), ("from", ""), ("host", ""),
    ("if-match", ""), ("if-modified-since", ""), ("if-none-match", ""), ("if-range", ""),
    ("if-unmodified-since", ""), ("last-modified", ""), ("link", ""), ("location", ""),
    ("max-forwards", ""), ("proxy-authenticate", ""), ("proxy-authorization", ""), ("range", ""),
    ("referer", ""), ("refresh", ""), ("retry-after", ""), ("server", ""), ("set-cookie", ""),
    ("strict-transport-security", ""), ("transfer-encoding", ""), ("user-agent", ""),
    ("vary", ""), ("via", ""), ("www-authenticate", ""),
];

/// The static table, then the dynamic one.
pub(super) struct Table {
    /// Newest first.
    dynamic: VecDeque<Field>,
    bytes: usize,
    bytes_max: usize,
}

impl Default for Table {
    fn default() -> Self {
        Self { dynamic: VecDeque::new(), bytes: 0, bytes_max: BYTES_MAX }
    }
}

impl Table {
    /// The field of an index, which begins at 1.
    pub(super) fn get(&self, index: usize) -> Option<Field> {
        match STATIC.get(index.checked_sub(1)?) {
            Some(&(name, value)) => Some(Field { name: name.into(), value: value.into() }),
            None => self.dynamic.get(index - STATIC.len() - 1).cloned(),
        }
    }

    pub(super) fn insert(&mut self, field: Field) {
        self.bytes += field.bytes();
        self.dynamic.push_front(field);
        self.resize(self.bytes_max);
    }

    pub(super) fn resize(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
        while let Some(oldest) = self.dynamic.pop_back_if(|_| self.bytes > bytes_max) {
            self.bytes -= oldest.bytes();
        }
        assert!(self.bytes <= bytes_max, "the dynamic table is bounded");
    }
}
