//! The traits of `onefold-job` 0.3.0 for types of the standard library, which `generate.py` does not
//! see. Never edit it: mend what broke it.
#![allow(dead_code)]

use std::borrow::Cow;
use std::cmp::Reverse;
use std::fmt::Arguments;

use onefold_job::{Combiner, Data, Encode, Fields, Partitioner};

fn data<T: Data>() {}
fn encodes<T, E: Encode<T> + ?Sized>() {}
fn fields<T: Fields + ?Sized>() {}

fn scalars_are_data() {
    data::<(String, Vec<u8>, bool, char, ())>();
    data::<(u16, u32, u64, u128, usize)>();
    data::<(i16, i32, i64, i128, f32, f64)>();
}

fn what_holds_data_is_data<A: Data, B: Data, C: Data, D: Data, E: Data, F: Data>() {
    data::<Option<A>>();
    data::<Reverse<A>>();
    data::<Vec<A>>();
    data::<(A, B)>();
    data::<(A, B, C)>();
    data::<(A, B, C, D)>();
    data::<(A, B, C, D, E)>();
    data::<(A, B, C, D, E, F)>();
}

fn views_are_emitted<T: Data, E: Encode<T>>() {
    encodes::<String, str>();
    encodes::<String, &str>();
    encodes::<String, Cow<'_, str>>();
    encodes::<Vec<u8>, [u8]>();
    encodes::<T, &E>();
    encodes::<Option<T>, Option<E>>();
    encodes::<Reverse<T>, Reverse<E>>();
    encodes::<Vec<T>, Vec<E>>();
    encodes::<(T, T), (E, E)>();
    encodes::<(T, T, T), (E, E, E)>();
    encodes::<(T, T, T, T), (E, E, E, E)>();
    encodes::<(T, T, T, T, T), (E, E, E, E, E)>();
    encodes::<(T, T, T, T, T, T), (E, E, E, E, E, E)>();
}

fn views_are_written<T: Fields>() {
    fields::<str>();
    fields::<&[u8]>();
    fields::<Cow<'_, str>>();
    fields::<Arguments<'_>>();
    fields::<&T>();
    fields::<Option<T>>();
    fields::<Reverse<T>>();
    fields::<Vec<T>>();
    fields::<(T, T)>();
    fields::<(T, T, T)>();
    fields::<(T, T, T, T)>();
    fields::<(T, T, T, T, T)>();
    fields::<(T, T, T, T, T, T)>();
}

fn closure_combines<V>(closure: impl Fn(&mut V, V)) -> impl Combiner<V> {
    closure
}

fn closure_partitions<K>(closure: impl Fn(&K, u32) -> u32) -> impl Partitioner<K> {
    closure
}
