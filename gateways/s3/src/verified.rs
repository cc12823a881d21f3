//! The sender of a request whose signature was verified outside `s3s`.

use hyper::header::HeaderMap;
use onefold_authz::s3::Requester;
use s3s::region::Region;
use s3s::{S3Request, TrailingHeaders};

/// Among a request's extensions: somebody in front has verified who sends it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Verified {
    pub(crate) requester: Requester,
    /// What `s3s` only knows of a request whose signature it verifies itself.
    pub(crate) region: Option<Region>,
    pub(crate) trailers: Option<TrailingHeaders>,
    /// Headers that `s3s` could not read and operations look at themselves.
    pub(crate) withheld: HeaderMap,
}

impl From<Requester> for Verified {
    fn from(requester: Requester) -> Self {
        Self { requester, ..Self::default() }
    }
}

impl Verified {
    /// Gives an operation what was kept from `s3s`.
    pub(crate) fn restore<T>(request: &mut S3Request<T>) {
        let Some(Self { region, trailers, withheld, .. }) = request.extensions.remove() else {
            return;
        };
        request.region = region.or(request.region.take());
        request.trailing_headers = trailers.or(request.trailing_headers.take());
        request.headers.extend(withheld);
    }
}
