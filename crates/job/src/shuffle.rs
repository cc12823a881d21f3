//! Between mappers and reducers: combiners and partitioners.

use crate::Data;

/// Folds values of one key within a map task, so that fewer are shuffled. It has to be associative; the
/// order of values is kept. A closure `|total: &mut V, value: V|` is one.
pub trait Combiner<V> {
    /// Merges a later value into an earlier one.
    fn combine(&self, total: &mut V, value: V);
}

impl<V, F: Fn(&mut V, V)> Combiner<V> for F {
    fn combine(&self, total: &mut V, value: V) {
        self(total, value);
    }
}

/// Adds up numbers, or pairs of them such as a sum and a count. An integer that overflows fails the task.
#[derive(Clone, Copy, Debug)]
pub struct Sum;

macro_rules! sums {
    ($($type:ty),*: |$total:ident, $value:ident| $add:expr) => {$(
        impl Combiner<$type> for Sum {
            #[inline]
            fn combine(&self, $total: &mut $type, $value: $type) {
                $add;
            }
        }
    )*};
}

sums!(f32, f64: |total, value| *total += value);
sums!(u16, u32, u64, u128, usize, i16, i32, i64, i128:
    |total, value| *total = total.checked_add(value).expect("a sum overflows; take a wider type"));

impl<A, B> Combiner<(A, B)> for Sum
where
    Self: Combiner<A> + Combiner<B>,
{
    fn combine(&self, total: &mut (A, B), value: (A, B)) {
        self.combine(&mut total.0, value.0);
        self.combine(&mut total.1, value.1);
    }
}

/// Chooses the reducer of a key, in place of its hash. A closure `|key: &K, partitions: u32|` is one.
pub trait Partitioner<K> {
    /// A number below `partitions`, always the same for a key.
    fn partition(&self, key: &K, partitions: u32) -> u32;
}

impl<K, F: Fn(&K, u32) -> u32> Partitioner<K> for F {
    fn partition(&self, key: &K, partitions: u32) -> u32 {
        self(key, partitions)
    }
}

/// For secondary sort: keys `(group, order)` of one group come to one reducer, one after the other.
#[derive(Clone, Copy, Debug)]
pub struct ByFirst;

impl<A: Data, B> Partitioner<(A, B)> for ByFirst {
    fn partition(&self, key: &(A, B), partitions: u32) -> u32 {
        partition_of(key.0.encoded(&mut Vec::new()), partitions)
    }
}

/// A cluster's default, which never changes: FNV-1a, mixed by the finalizer of MurmurHash3.
pub(crate) fn partition_of(key: &[u8], partitions: u32) -> u32 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let mut hash = key.iter().fold(0xcbf2_9ce4_8422_2325, step);
    for factor in [0xff51_afd7_ed55_8ccd, 0xc4ce_b9fe_1a85_ec53, 1] {
        hash = (hash ^ (hash >> 33)).wrapping_mul(factor);
    }
    (hash % u64::from(partitions)) as u32
}
