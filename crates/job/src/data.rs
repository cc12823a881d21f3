//! Keys and values as bytes, whose order is that of what they encode.

use std::borrow::Cow;
use std::cmp::Reverse;

use crate::Fields;

/// A key or a value: `String`, `Vec<u8>`, integers from 16 bits on, floats, `bool`, `char`, `()`, and
/// tuples, `Option`s, `Vec`s and [`Reverse`]s of these. Keys are sorted as by `Ord`, floats as by `total_cmp`.
///
/// A type of your own delegates to a tuple of its fields.
pub trait Data: Encode<Self> + Fields + Sized + 'static {
    /// Reads what [`Encode::encode`] has written with the same `is_last`.
    fn decode(input: &mut Decoder<'_>, is_last: bool) -> Option<Self>;
}

/// What can be emitted as a `T` without making one: `(&str, u32)` for `(String, u32)`.
pub trait Encode<T> {
    /// Appends its bytes. If it `is_last` in its key or value, they need not mark their end.
    fn encode(&self, out: &mut Vec<u8>, is_last: bool);

    /// Its bytes as a whole key, which text has without a copy.
    #[inline]
    fn encoded<'a>(&'a self, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        buffer.clear();
        self.encode(buffer, true);
        buffer
    }
}

/// The unread bytes of a key or value.
pub struct Decoder<'a> {
    rest: &'a [u8],
    /// All ones within a [`Reverse`].
    mask: u8,
}

impl Decoder<'_> {
    #[inline]
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let bytes: [u8; N] = self.rest.split_off(..N)?.try_into().ok()?;
        Some(if self.mask == 0 { bytes } else { bytes.map(|byte| !byte) })
    }
}

pub(crate) fn decode<T: Data>(bytes: &[u8]) -> T {
    let mut input = Decoder { rest: bytes, mask: 0 };
    T::decode(&mut input, true).filter(|_| input.rest.is_empty()).unwrap_or_else(|| {
        let name = std::any::type_name::<T>();
        panic!("a mapper's output is no {name}; if a resumed job has changed its types, remove its checkpoint")
    })
}

impl<T, E: Encode<T> + ?Sized> Encode<T> for &E {
    fn encode(&self, out: &mut Vec<u8>, is_last: bool) {
        (**self).encode(out, is_last);
    }

    #[inline]
    fn encoded<'a>(&'a self, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        (**self).encoded(buffer)
    }
}

/// Before other fields, a zero byte becomes `0 1`, and the end is `0 0`.
fn encode_bytes(bytes: &[u8], out: &mut Vec<u8>, is_last: bool) {
    if is_last {
        return out.extend_from_slice(bytes);
    }
    for piece in bytes.split_inclusive(|&byte| byte == 0) {
        out.extend_from_slice(piece);
        out.extend(piece.ends_with(&[0]).then_some(1));
    }
    out.extend_from_slice(&[0, 0]);
}

macro_rules! strings {
    ($owned:ty, $view:ty: $($type:ty),*) => {$(
        impl Encode<$owned> for $type {
            fn encode(&self, out: &mut Vec<u8>, is_last: bool) {
                encode_bytes(AsRef::<$view>::as_ref(self).as_ref(), out, is_last);
            }

            #[inline]
            fn encoded<'a>(&'a self, _: &'a mut Vec<u8>) -> &'a [u8] {
                AsRef::<$view>::as_ref(self).as_ref()
            }
        }
    )*};
}

strings!(String, str: String, str, Cow<'_, str>);
strings!(Vec<u8>, [u8]: Vec<u8>, [u8]);

impl Data for Vec<u8> {
    fn decode(input: &mut Decoder<'_>, is_last: bool) -> Option<Self> {
        if is_last {
            return Some(std::mem::take(&mut input.rest).to_vec());
        }
        let mut bytes = Vec::new();
        loop {
            match input.take()? {
                [0] if input.take()? == [0] => return Some(bytes),
                [byte] => bytes.push(byte),
            }
        }
    }
}

impl Data for String {
    fn decode(input: &mut Decoder<'_>, is_last: bool) -> Option<Self> {
        Self::from_utf8(Data::decode(input, is_last)?).ok()
    }
}

/// Types that map onto a number, which is stored with its highest byte first.
macro_rules! numbers {
    ($($type:ty as $bits:ty: $to:expr, $from:expr;)*) => {$(
        impl Encode<$type> for $type {
            #[inline]
            fn encode(&self, out: &mut Vec<u8>, _: bool) {
                let to: fn($type) -> $bits = $to;
                out.extend_from_slice(&to(*self).to_be_bytes());
            }
        }

        impl Data for $type {
            #[inline]
            fn decode(input: &mut Decoder<'_>, _: bool) -> Option<Self> {
                input.take().map(<$bits>::from_be_bytes).and_then($from)
            }
        }
    )*};
}

numbers! {
    bool as u8: u8::from, |bits| Some(bits != 0);
    char as u32: u32::from, char::from_u32;
    u16 as u16: |it| it, Some;
    u32 as u32: |it| it, Some;
    u64 as u64: |it| it, Some;
    u128 as u128: |it| it, Some;
    usize as u64: |it| it as u64, |bits| bits.try_into().ok();
    i16 as i16: |it| it ^ i16::MIN, |bits| Some(bits ^ i16::MIN);
    i32 as i32: |it| it ^ i32::MIN, |bits| Some(bits ^ i32::MIN);
    i64 as i64: |it| it ^ i64::MIN, |bits| Some(bits ^ i64::MIN);
    i128 as i128: |it| it ^ i128::MIN, |bits| Some(bits ^ i128::MIN);
    f32 as u32: |it| if it.is_sign_negative() { !it.to_bits() } else { (-it).to_bits() },
        |bits| Some(if bits >> 31 == 0 { f32::from_bits(!bits) } else { -f32::from_bits(bits) });
    f64 as u64: |it| if it.is_sign_negative() { !it.to_bits() } else { (-it).to_bits() },
        |bits| Some(if bits >> 63 == 0 { f64::from_bits(!bits) } else { -f64::from_bits(bits) });
}

impl Encode<()> for () {
    fn encode(&self, _: &mut Vec<u8>, _: bool) {}
}

impl Data for () {
    fn decode(_: &mut Decoder<'_>, _: bool) -> Option<Self> {
        Some(())
    }
}

impl<T, E: Encode<T>> Encode<Reverse<T>> for Reverse<E> {
    fn encode(&self, out: &mut Vec<u8>, _: bool) {
        let start = out.len();
        // Without its end, a prefix would still come first.
        self.0.encode(out, false);
        out[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
}

impl<T: Data> Data for Reverse<T> {
    fn decode(input: &mut Decoder<'_>, _: bool) -> Option<Self> {
        input.mask = !input.mask;
        let inner = T::decode(input, false);
        input.mask = !input.mask;
        inner.map(Self)
    }
}

impl<T, E: Encode<T>> Encode<Option<T>> for Option<E> {
    fn encode(&self, out: &mut Vec<u8>, is_last: bool) {
        out.push(self.is_some().into());
        if let Some(inner) = self {
            inner.encode(out, is_last);
        }
    }
}

impl<T: Data> Data for Option<T> {
    fn decode(input: &mut Decoder<'_>, is_last: bool) -> Option<Self> {
        if bool::decode(input, false)? { T::decode(input, is_last).map(Some) } else { Some(None) }
    }
}

impl<T: Data, E: Encode<T>> Encode<Vec<T>> for Vec<E> {
    fn encode(&self, out: &mut Vec<u8>, _: bool) {
        for item in self.iter().map(Some).chain([None]) {
            item.encode(out, false);
        }
    }
}

impl<T: Data> Data for Vec<T> {
    fn decode(input: &mut Decoder<'_>, _: bool) -> Option<Self> {
        let mut items = Vec::new();
        while let Some(item) = Option::decode(input, false)? {
            items.push(item);
        }
        Some(items)
    }
}

macro_rules! tuples {
    ($($last:literal: $($at:tt $T:ident $E:ident),*;)*) => {$(
        impl<$($T, $E: Encode<$T>),*> Encode<($($T),*)> for ($($E),*) {
            fn encode(&self, out: &mut Vec<u8>, is_last: bool) {
                $(self.$at.encode(out, is_last && $at == $last);)*
            }
        }

        impl<$($T: Data),*> Data for ($($T),*) {
            fn decode(input: &mut Decoder<'_>, is_last: bool) -> Option<Self> {
                Some(($($T::decode(input, is_last && $at == $last)?),*))
            }
        }

        impl<$($T: Fields),*> Fields for ($($T),*) {
            fn append_to(&self, line: &mut Vec<u8>) {
                $(self.$at.append_to(line);)*
            }
        }
    )*};
}

tuples! {
    1: 0 T0 E0, 1 T1 E1;
    2: 0 T0 E0, 1 T1 E1, 2 T2 E2;
    3: 0 T0 E0, 1 T1 E1, 2 T2 E2, 3 T3 E3;
    4: 0 T0 E0, 1 T1 E1, 2 T2 E2, 3 T3 E3, 4 T4 E4;
    5: 0 T0 E0, 1 T1 E1, 2 T2 E2, 3 T3 E3, 4 T4 E4, 5 T5 E5;
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use super::*;

    fn check<T: Data + PartialOrd + Debug>(values: impl Iterator<Item = T>) {
        let all: Vec<_> = values.map(|it| (it.encoded(&mut Vec::new()).to_vec(), it)).collect();
        for (bytes, value) in &all {
            assert_eq!(&decode::<T>(bytes), value);
            for other in &all {
                assert_eq!(
                    bytes.partial_cmp(&other.0),
                    value.partial_cmp(&other.1),
                    "{value:?} {other:?}"
                );
            }
        }
    }

    fn check_nested<T: Data + PartialOrd + Debug + Clone>(values: &[T]) {
        let each = || values.iter().cloned();
        let pairs = || each().flat_map(|a| each().map(move |b| (a.clone(), b)));
        check(each());
        check(pairs());
        check(pairs().map(|(a, b)| Reverse((a, Reverse(b)))));
        check(pairs().flat_map(|(a, b)| [(None, b.clone()), (Some(a), b)]));
        check(pairs().flat_map(|(a, b)| [vec![], vec![a.clone()], vec![a, b]]));
    }

    #[test]
    fn encodings_keep_values_and_their_order() {
        check_nested(
            &["", "\0", "\0\0", "\0\x01", "\x01", "a", "a\0", "ab", "é"].map(String::from),
        );
        check_nested(&[vec![], vec![0_u8, 255], vec![255], vec![255, 0]]);
        check_nested(&[i64::MIN, -256, -1, 0, 1, 256, i64::MAX]);
        check_nested(&[0, 255, 256, u32::MAX]);
        check_nested(&[f64::NEG_INFINITY, -2.5, -1e-310, 0.0, 1e-310, 10.0, f64::INFINITY]);
        check_nested(&[-2.5_f32, -1.0, 0.0, 0.5]);
        check_nested(&[('a', true, ()), ('a', false, ()), ('語', false, ())]);
    }

    #[test]
    #[should_panic(expected = "is no u32")]
    fn bytes_of_another_type_are_refused() {
        decode::<u32>(&[0; 8]);
    }
}
