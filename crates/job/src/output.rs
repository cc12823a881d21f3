//! The lines of a job's result.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::fmt;
use std::io::Write;
use std::ops::{Deref, DerefMut};
use std::rc::Rc;

use crate::Context;
use crate::host::{BATCH_BYTES, Host};

/// A task's part file.
pub struct Output {
    context: Context,
    lines: Vec<u8>,
}

impl Output {
    pub(crate) fn new(host: Rc<dyn Host>) -> Self {
        Self { context: Context::new(host), lines: Vec::new() }
    }

    /// Writes a line with tabs between its fields, as in `out.write((word, count))`. Nothing is escaped.
    pub fn write(&mut self, fields: impl Fields) {
        fields.append_to(&mut self.lines);
        self.lines.pop_if(|last| *last == b'\t');
        self.lines.push(b'\n');
        if self.lines.len() >= BATCH_BYTES {
            self.flush();
        }
    }

    pub(crate) fn flush(&mut self) {
        if !self.lines.is_empty() {
            self.host.write(&self.lines);
            self.lines.clear();
        }
    }
}

impl Deref for Output {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.context
    }
}

impl DerefMut for Output {
    fn deref_mut(&mut self) -> &mut Context {
        &mut self.context
    }
}

/// What a line of output is made of: all [`Data`](crate::Data), also borrowed, and `format_args!`.
/// `()` is no field, and `None` an empty one.
pub trait Fields {
    /// Appends each field, with a tab behind it.
    fn append_to(&self, line: &mut Vec<u8>);
}

macro_rules! fields {
    ($($type:ty),*: |$it:ident, $line:ident| $append:expr) => {$(
        impl Fields for $type {
            fn append_to(&self, $line: &mut Vec<u8>) {
                let $it = self;
                $append;
                $line.push(b'\t');
            }
        }
    )*};
}

fields!([u8], Vec<u8>: |it, line| line.extend_from_slice(it));
fields!(str, String, Cow<'_, str>: |it, line| line.extend_from_slice(it.as_bytes()));
fields!(bool, char, u16, u32, u64, u128, usize, i16, i32, i64, i128, f32, f64, fmt::Arguments<'_>:
    |it, line| write!(line, "{it}").expect("a vector takes everything"));

impl Fields for () {
    fn append_to(&self, _: &mut Vec<u8>) {}
}

impl<T: Fields + ?Sized> Fields for &T {
    fn append_to(&self, line: &mut Vec<u8>) {
        (**self).append_to(line);
    }
}

impl<T: Fields> Fields for Reverse<T> {
    fn append_to(&self, line: &mut Vec<u8>) {
        self.0.append_to(line);
    }
}

impl<T: Fields> Fields for Option<T> {
    fn append_to(&self, line: &mut Vec<u8>) {
        match self {
            Some(inner) => inner.append_to(line),
            None => line.push(b'\t'),
        }
    }
}

impl<T: Fields> Fields for Vec<T> {
    fn append_to(&self, line: &mut Vec<u8>) {
        self.iter().for_each(|item| item.append_to(line));
    }
}
