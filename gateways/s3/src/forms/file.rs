//! The file of a form as the body of a request.

use std::ops::RangeInclusive;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::Frame;
use s3s::{S3ErrorCode, StdError};

use super::parts::Form;
use crate::body::{Fault, FaultCell};

/// Ends with an error unless the file is whole and has a size that the policy allows.
pub(super) struct FormFile {
    form: Form,
    sizes: RangeInclusive<u64>,
    received: u64,
    fault: FaultCell,
}

impl FormFile {
    /// The file that the form is at.
    pub(super) fn new(form: Form, sizes: RangeInclusive<u64>, fault: FaultCell) -> Self {
        Self { form, sizes, received: 0, fault }
    }

    fn check(&self, is_whole: bool) -> Result<(), Fault> {
        let (least, most) = (self.sizes.start(), self.sizes.end());
        if self.received > *most {
            let why = format!("your proposed upload exceeds the maximum allowed size of {most}");
            return Err(Fault::new(S3ErrorCode::EntityTooLarge, why));
        }
        if is_whole && self.received < *least {
            let why = format!("your proposed upload is smaller than the minimum size of {least}");
            return Err(Fault::new(S3ErrorCode::EntityTooSmall, why));
        }
        Ok(())
    }
}

impl hyper::body::Body for FormFile {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        let piece = ready!(self.form.poll_file(context)).transpose()?;
        self.received += piece.as_ref().map_or(0, |bytes| bytes.len() as u64);
        if let Err(fault) = self.check(piece.is_none()) {
            self.fault.record(&fault);
            return Poll::Ready(Some(Err(Box::new(fault))));
        }
        Poll::Ready(piece.map(|bytes| Ok(Frame::data(bytes))))
    }
}
