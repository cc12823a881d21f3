//! Values as the host's functions take and return them.

use bytes::Bytes;
use onefold_pair::Fault;

/// A value of the component model. Its type decides how it is laid out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    /// No result, or no payload.
    Unit,
    /// An integer, a boolean, a handle, or flags with the first in the lowest bit.
    Integer(u64),
    /// A string, or a list of bytes.
    Bytes(Bytes),
    /// A list, or the fields of a record or tuple in their order.
    List(Vec<Value>),
    /// A case of a variant, enum, option or result by its number. Arguments come so.
    Case(usize, Box<Value>),
    /// A case by its name in WIT.
    Named(&'static str, Box<Value>),
}

/// The fault of a program whose declaration of a function is not that of WASI.
pub(super) fn mismatch() -> Fault {
    Fault::new(
        "it declares the function with other types than WASI 0.2 has; build it with the standard WIT",
    )
}

impl Value {
    /// A case without a payload, by its name in WIT.
    pub(crate) fn named(name: &'static str) -> Self {
        Self::Named(name, Box::new(Self::Unit))
    }

    pub(crate) fn named_with(name: &'static str, payload: impl Into<Self>) -> Self {
        Self::Named(name, Box::new(payload.into()))
    }

    pub(crate) fn ok(payload: impl Into<Self>) -> Self {
        Self::named_with("ok", payload)
    }

    pub(crate) fn error(payload: impl Into<Self>) -> Self {
        Self::named_with("error", payload)
    }

    pub(crate) fn some(payload: impl Into<Self>) -> Self {
        Self::named_with("some", payload)
    }

    pub(crate) fn none() -> Self {
        Self::named("none")
    }

    /// A list, record or tuple.
    pub(crate) fn list(elements: impl IntoIterator<Item = impl Into<Self>>) -> Self {
        Self::List(elements.into_iter().map(Into::into).collect())
    }

    pub(crate) fn integer(&self) -> Result<u64, Fault> {
        let Self::Integer(integer) = self else { return Err(mismatch()) };
        Ok(*integer)
    }

    pub(crate) fn handle(&self) -> Result<u32, Fault> {
        u32::try_from(self.integer()?).map_err(|_| mismatch())
    }

    pub(crate) fn bytes(&self) -> Result<&Bytes, Fault> {
        let Self::Bytes(bytes) = self else { return Err(mismatch()) };
        Ok(bytes)
    }

    pub(crate) fn text(&self) -> Result<&str, Fault> {
        str::from_utf8(self.bytes()?)
            .map_err(|_| Fault::new("it passed a string that is not UTF-8"))
    }

    pub(crate) fn elements(&self) -> Result<&[Self], Fault> {
        let Self::List(elements) = self else { return Err(mismatch()) };
        Ok(elements)
    }

    /// A field of a record or tuple.
    pub(crate) fn field(&self, index: usize) -> Result<&Self, Fault> {
        self.elements()?.get(index).ok_or_else(mismatch)
    }

    /// The number of the case, and its payload.
    pub(crate) fn case(&self) -> Result<(usize, &Self), Fault> {
        let Self::Case(number, payload) = self else { return Err(mismatch()) };
        Ok((*number, payload))
    }

    pub(crate) fn option(&self) -> Result<Option<&Self>, Fault> {
        let (number, payload) = self.case()?;
        Ok((number == 1).then_some(payload))
    }
}

macro_rules! from_integers {
    ($($integer:ty),*) => {$(
        impl From<$integer> for Value {
            fn from(integer: $integer) -> Self {
                Self::Integer(integer.into())
            }
        }
    )*};
}
from_integers!(bool, u8, u16, u32, u64);

impl From<()> for Value {
    fn from((): ()) -> Self {
        Self::Unit
    }
}

impl From<Bytes> for Value {
    fn from(bytes: Bytes) -> Self {
        Self::Bytes(bytes)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Bytes(Bytes::copy_from_slice(text.as_bytes()))
    }
}

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(option: Option<T>) -> Self {
        option.map_or_else(Self::none, Self::some)
    }
}

impl<T: Into<Self>, E: Into<Self>> From<Result<T, E>> for Value {
    fn from(result: Result<T, E>) -> Self {
        result.map_or_else(Self::error, Self::ok)
    }
}

/// The arguments of a call; a method's resource comes first. One that is missing is [`Value::Unit`].
pub(crate) struct Arguments(pub(super) Vec<Value>);

impl std::ops::Index<usize> for Arguments {
    type Output = Value;

    fn index(&self, index: usize) -> &Value {
        self.0.get(index).unwrap_or(&Value::Unit)
    }
}
