//! Protobuf for tonic.
//!
//! prost writes a number byte by byte, and tonic's buffer takes each with a call of `memcpy`. So small messages,
//! which are mostly numbers, are put together on the stack first.

use std::marker::PhantomData;

use bytes::BufMut;
use prost::Message;
use tonic::Status;
use tonic::codec::{self, BufferSettings, EncodeBuf};
use tonic_prost::ProstDecoder;

/// Most bytes of a small message.
const SMALL_BYTES_MAX: usize = 1 << 10;

/// Encodes `T` and decodes `U`.
#[derive(Default)]
pub(crate) struct Codec<T, U>(PhantomData<(T, U)>);

pub(crate) struct Encoder<T>(PhantomData<T>);

impl<T: Message + 'static, U: Message + Default + 'static> codec::Codec for Codec<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = Encoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> Encoder<T> {
        Encoder(PhantomData)
    }

    fn decoder(&mut self) -> ProstDecoder<U> {
        ProstDecoder::new(BufferSettings::default())
    }
}

impl<T: Message> codec::Encoder for Encoder<T> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, message: T, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        let mut small = [0; SMALL_BYTES_MAX];
        let mut room = &mut small[..];
        match message.encode(&mut room).map(|()| SMALL_BYTES_MAX - room.len()) {
            Ok(length) => out.put_slice(&small[..length]),
            Err(_) => message.encode(out).map_err(|error| Status::internal(error.to_string()))?,
        }
        Ok(())
    }
}

/// Sends messages that are encoded already, and decodes `U`.
#[derive(Default)]
pub(crate) struct Verbatim<U>(PhantomData<U>);

impl<U: Message + Default + 'static> codec::Codec for Verbatim<U> {
    type Encode = Vec<u8>;
    type Decode = U;
    type Encoder = Self;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> Self {
        Self(PhantomData)
    }

    fn decoder(&mut self) -> ProstDecoder<U> {
        ProstDecoder::new(BufferSettings::default())
    }
}

impl<U> codec::Encoder for Verbatim<U> {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put_slice(&message);
        Ok(())
    }
}
