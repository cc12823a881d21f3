//! A field of a report that travels as postcard in a byte string. In JSON it is as any other.
//!
//! Every node has a port for each keyspace and each service. With the names of their fields, those of 500 nodes
//! would not fit into a frame. This is only for released types, which cannot gain a field anyway.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

pub(super) fn serialize<T: Serialize, S: Serializer>(
    value: &T,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return value.serialize(serializer);
    }
    let bytes = postcard::to_allocvec(value).map_err(<S::Error as ser::Error>::custom)?;
    serializer.serialize_bytes(&bytes)
}

pub(super) fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    if deserializer.is_human_readable() {
        return T::deserialize(deserializer);
    }
    let bytes = <&'de [u8] as Deserialize<'de>>::deserialize(deserializer)?;
    postcard::from_bytes(bytes).map_err(<D::Error as de::Error>::custom)
}
