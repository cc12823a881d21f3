//! Scans of buffers that lie over stored pairs.

use std::cmp::Ordering;
use std::iter::Peekable;
use std::sync::Arc;

use bytes::Bytes;

use super::{Buffer, Change, Changes};
use crate::{KeyRange, Order, Scan, TableError};

type Layer = Box<dyn Iterator<Item = Result<Change, TableError>> + Send>;

/// Lays the writes of each buffer, up to a position, over the `stored` pairs and the buffers before it.
pub(crate) fn changes_over<'a>(
    stored: impl Iterator<Item = Result<(Bytes, Bytes), TableError>> + Send + 'static,
    buffers: impl Iterator<Item = (&'a Arc<Buffer>, usize)>,
    range: &KeyRange,
    order: Order,
) -> Layer {
    let bottom = Box::new(stored.map(|pair| pair.map(|(key, value)| (key, Some(value)))));
    let scans = buffers.filter_map(|(buffer, end)| buffer.scan(range, order, end));
    scans.fold(bottom, |below, above| {
        Box::new(Over {
            above: above.peekable(),
            below: below.peekable(),
            order,
            has_failed: false,
        })
    })
}

/// As [`changes_over`], without the keys that are deleted.
pub(crate) fn pairs_over<'a>(
    stored: impl Iterator<Item = Result<(Bytes, Bytes), TableError>> + Send + 'static,
    buffers: impl Iterator<Item = (&'a Arc<Buffer>, usize)>,
    range: &KeyRange,
    order: Order,
) -> Scan<'static> {
    let pair = |(key, value): Change| value.map(|value| (key, value));
    let changes = changes_over(stored, buffers, range, order);
    Box::new(changes.filter_map(move |change| change.map(pair).transpose()))
}

struct Over {
    above: Peekable<Changes>,
    below: Peekable<Layer>,
    order: Order,
    has_failed: bool,
}

impl Iterator for Over {
    type Item = Result<Change, TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (above, below) = match (self.above.peek(), self.below.peek()) {
            _ if self.has_failed => return None,
            (Some((above, _)), Some(Ok((below, _)))) => (above, below),
            (Some(_), None) => return self.above.next().map(Ok),
            (_, below) => {
                self.has_failed = matches!(below, Some(Err(_)));
                return self.below.next();
            }
        };
        let first = match self.order {
            Order::Ascending => above.cmp(below),
            Order::Descending => below.cmp(above),
        };
        if first == Ordering::Greater {
            return self.below.next();
        }
        if first == Ordering::Equal {
            self.below.next();
        }
        self.above.next().map(Ok)
    }
}
