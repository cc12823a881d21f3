//! The framing of `aws-chunked` bodies, kept within bounds of memory.
//!
//! `s3s` decodes chunks and verifies their signatures, and holds each chunk as a whole
//! meanwhile; clients may send a body of 5 GiB as one. So unsigned chunks are cut into smaller ones
//! here, which changes nothing about the bytes, and oversized signed ones are refused.
//!
//! `s3s` leaves the body of an anonymous request as it is, so that one is decoded here.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};
use s3s::S3ErrorCode;

use super::Fault;
use super::trailers::{self, TrailerCell};
use crate::errors::incomplete_body;

/// Most bytes in a signed chunk. Clients use 64 KiB to 1 MiB.
pub(crate) const SIGNED_CHUNK_BYTES_MAX: u64 = 8 << 20;

/// Longest chunk header line.
const HEADER_BYTES_MAX: usize = 256;

/// Most bytes behind the last chunk of a body that is decoded here.
const TRAILERS_BYTES_MAX: usize = 4 << 10;

/// Where in the framing the stream is.
#[derive(Debug)]
enum State {
    /// In a chunk's header line.
    Header,
    /// In a chunk's data; `is_cut` when each piece becomes a chunk of its own.
    Data { left: u64, is_cut: bool },
    /// In the line end behind the data.
    DataEnd { left: u8, is_cut: bool },
    /// Behind the last chunk: trailers.
    Trailers,
}

/// Follows the framing of one body.
#[derive(Debug)]
pub(crate) struct Framing {
    state: State,
    header: Vec<u8>,
    /// Bytes of data that [`take_data_bytes`](Self::take_data_bytes) has not told yet.
    data_bytes: usize,
    /// Where the trailers go, if only the data is passed on.
    decoded_trailers: Option<TrailerCell>,
    /// What has arrived of those.
    trailers: Vec<u8>,
}

impl Framing {
    pub(crate) fn new() -> Self {
        Self {
            state: State::Header,
            header: Vec::new(),
            data_bytes: 0,
            decoded_trailers: None,
            trailers: Vec::new(),
        }
    }

    /// One that passes on only the data, and takes no signed chunks.
    pub(crate) fn decoding(trailers: TrailerCell) -> Self {
        Self { decoded_trailers: Some(trailers), ..Self::new() }
    }

    fn decodes(&self) -> bool {
        self.decoded_trailers.is_some()
    }

    /// Takes the end of the body.
    pub(crate) fn finish(&self) -> Result<(), Fault> {
        let Some(cell) = &self.decoded_trailers else { return Ok(()) };
        if !matches!(self.state, State::Trailers) {
            return Err(incomplete_body().into());
        }
        let parsed = trailers::parse(&self.trailers);
        cell.set(parsed.ok_or_else(|| malformed("a trailer is not NAME:VALUE"))?);
        Ok(())
    }

    /// How many bytes of the chunks' data were received since the last call.
    pub(crate) fn take_data_bytes(&mut self) -> usize {
        std::mem::take(&mut self.data_bytes)
    }

    /// Takes received bytes and puts out what to pass on.
    pub(crate) fn push(
        &mut self,
        mut bytes: Bytes,
        output: &mut VecDeque<Bytes>,
    ) -> Result<(), Fault> {
        while !bytes.is_empty() {
            match self.state {
                State::Header => self.header(&mut bytes, output)?,
                State::Data { left, is_cut } => {
                    let taken = left.min(bytes.len() as u64);
                    let data = bytes.split_to(taken as usize);
                    self.data_bytes += data.len();
                    if is_cut && !self.decodes() {
                        output.push_back(Bytes::from(format!("{taken:x}\r\n")));
                        output.push_back(data);
                        output.push_back(Bytes::from_static(b"\r\n"));
                    } else {
                        output.push_back(data);
                    }
                    self.state = if taken == left {
                        State::DataEnd { left: 2, is_cut }
                    } else {
                        State::Data { left: left - taken, is_cut }
                    };
                }
                State::DataEnd { left, is_cut } => {
                    let expected = if left == 2 { b'\r' } else { b'\n' };
                    if bytes[0] != expected {
                        return Err(malformed("a chunk is not followed by a line end"));
                    }
                    bytes.advance(1);
                    if !is_cut && left == 1 {
                        output.push_back(Bytes::from_static(b"\r\n"));
                    }
                    self.state = match left {
                        1 => State::Header,
                        _ => State::DataEnd { left: left - 1, is_cut },
                    };
                }
                State::Trailers if self.decodes() => {
                    if self.trailers.len() + bytes.len() > TRAILERS_BYTES_MAX {
                        return Err(malformed("the trailers are too long"));
                    }
                    self.trailers.extend_from_slice(&bytes);
                    bytes.clear();
                }
                State::Trailers => output.push_back(std::mem::take(&mut bytes)),
            }
        }
        Ok(())
    }

    fn header(&mut self, bytes: &mut Bytes, output: &mut VecDeque<Bytes>) -> Result<(), Fault> {
        let end = bytes.iter().position(|&byte| byte == b'\n');
        let taken = bytes.split_to(end.map_or(bytes.len(), |end| end + 1));
        if self.header.len() + taken.len() > HEADER_BYTES_MAX {
            return Err(malformed("a chunk header is too long"));
        }
        self.header.extend_from_slice(&taken);
        if end.is_none() {
            return Ok(());
        }
        let header = Bytes::from(std::mem::take(&mut self.header));
        let size = chunk_size(&header).ok_or_else(|| malformed("a chunk header has no size"))?;
        let is_signed = header.contains(&b';');
        if is_signed && self.decodes() {
            return Err(malformed("a chunk is signed, and the request is not"));
        }
        let is_cut = size > 0 && !is_signed;
        if !is_cut && size > SIGNED_CHUNK_BYTES_MAX {
            return Err(Fault::new(
                S3ErrorCode::InvalidRequest,
                format!(
                    "a signed chunk has {size} bytes; at most {SIGNED_CHUNK_BYTES_MAX} are allowed"
                ),
            ));
        }
        if !is_cut && !self.decodes() {
            output.push_back(header);
        }
        self.state = if size == 0 { State::Trailers } else { State::Data { left: size, is_cut } };
        Ok(())
    }
}

fn chunk_size(header: &[u8]) -> Option<u64> {
    let digits = header.split(|&byte| byte == b';' || byte == b'\r').next()?;
    let digits = std::str::from_utf8(digits).ok()?;
    u64::from_str_radix(digits, 16).ok()
}

fn malformed(reason: &str) -> Fault {
    Fault::new(S3ErrorCode::InvalidRequest, format!("malformed aws-chunked body: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(input: &[u8], step: usize) -> Result<Vec<u8>, Fault> {
        run_through(Framing::new(), input, step)
    }

    fn run_through(mut framing: Framing, input: &[u8], step: usize) -> Result<Vec<u8>, Fault> {
        let mut output = VecDeque::new();
        for piece in input.chunks(step) {
            framing.push(Bytes::copy_from_slice(piece), &mut output)?;
        }
        framing.finish()?;
        Ok(output.iter().flatten().copied().collect())
    }

    /// The data of unsigned chunks.
    fn decode(mut framed: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let mut data = Vec::new();
        loop {
            let end = framed.iter().position(|&byte| byte == b'\n').unwrap();
            let size = chunk_size(&framed[..end]).unwrap() as usize;
            framed = &framed[end + 1..];
            if size == 0 {
                return (data, framed.to_vec());
            }
            data.extend_from_slice(&framed[..size]);
            assert_eq!(&framed[size..size + 2], b"\r\n");
            framed = &framed[size + 2..];
        }
    }

    #[test]
    fn unsigned_chunks_are_cut_and_keep_their_bytes() {
        let input = b"a\r\n0123456789\r\n3\r\nabc\r\n0\r\nx-amz-checksum-crc32:AAAA\r\n\r\n";
        for step in 1..input.len() {
            let (data, trailers) = decode(&run(input, step).unwrap());
            assert_eq!(data, b"0123456789abc");
            assert_eq!(trailers, b"x-amz-checksum-crc32:AAAA\r\n\r\n");
        }
    }

    #[test]
    fn an_anonymous_body_is_decoded_however_it_arrives() {
        let input = b"a\r\n0123456789\r\n3\r\nabc\r\n0\r\nx-amz-checksum-crc32:AAAA\r\n\r\n";
        for step in 1..input.len() {
            let cell = TrailerCell::default();
            let data = run_through(Framing::decoding(cell.clone()), input, step).unwrap();
            assert_eq!(data, b"0123456789abc");
            assert_eq!(cell.get().unwrap()["x-amz-checksum-crc32"], "AAAA");
        }
        let endless = format!("0\r\na:{}", "b".repeat(TRAILERS_BYTES_MAX));
        for broken in ["3\r\nabc\r\n", "0;chunk-signature=ee\r\n\r\n", "0\r\nword\r\n", &endless] {
            let framing = Framing::decoding(TrailerCell::default());
            assert!(run_through(framing, broken.as_bytes(), 3).is_err(), "{broken}");
        }
    }

    #[test]
    fn signed_chunks_pass_unchanged() {
        let input = b"3;chunk-signature=ff\r\nabc\r\n0;chunk-signature=ee\r\n\r\n";
        for step in 1..input.len() {
            assert_eq!(run(input, step).unwrap(), input);
        }
    }

    #[test]
    fn only_data_is_counted_and_only_once() {
        let mut framing = Framing::new();
        let input = Bytes::from_static(b"3\r\nabc\r\n2;chunk-signature=ff\r\nde\r\n0\r\n\r\n");
        framing.push(input, &mut VecDeque::new()).unwrap();
        assert_eq!(framing.take_data_bytes(), 5);
        assert_eq!(framing.take_data_bytes(), 0);
    }

    #[test]
    fn broken_or_oversized_framing_is_refused() {
        assert!(run(b"zz\r\nabc", 3).is_err());
        assert!(run(b"3\r\nabcX\r\n", 3).is_err());
        assert!(run(b"fffffff;chunk-signature=ff\r\n", 3).is_err());
        assert!(run(&[b'0'; 1000], 3).is_err());
        assert!(run(b"-1\r\n", 3).is_err());
        assert!(run(b"10000000000000000\r\n", 3).is_err());
    }

    #[test]
    fn a_chunk_may_be_as_large_as_an_object() {
        let framed = run(b"140000000\r\nthe first bytes of 5 GiB", 9).unwrap();
        assert!(framed.starts_with(b"9\r\n") || framed.starts_with(b"7\r\n"), "{framed:?}");
    }

    #[test]
    fn fuzz_chunked_body() {
        let seeds = [
            "a\r\n0123456789\r\n3\r\nabc\r\n0\r\nx-amz-checksum-crc32:AAAA\r\n\r\n",
            "3;chunk-signature=ff\r\nabc\r\n0;chunk-signature=ee\r\n\r\n",
        ];
        onefold_fuzz::Target::new("chunked", seeds).run(|input| {
            let whole = run(input, usize::MAX).map_err(|fault| format!("{fault:?}"));
            assert_eq!(run(input, 3).is_ok(), whole.is_ok(), "it depends on how the bytes arrive");
            let decoded =
                |step| run_through(Framing::decoding(TrailerCell::default()), input, step);
            assert_eq!(decoded(3).ok(), decoded(usize::MAX).ok());
            whole
        });
    }
}
