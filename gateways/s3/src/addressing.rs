//! Where a request names its bucket: in its path, or in its host, before the domain of the cluster
//! ("Virtual hosting of buckets", S3 user guide).

use hyper::Uri;
use hyper::header::{HOST, HeaderMap};
use s3s::S3Result;
use s3s::host::{S3Host, VirtualHost};

/// How buckets are named.
#[derive(Clone, Debug, Default)]
pub(crate) struct Addressing {
    /// `BUCKET.DOMAIN` is a host for each bucket, if there is one.
    domain: Option<String>,
}

impl Addressing {
    pub(crate) fn new(domain: Option<String>) -> Self {
        Self { domain }
    }

    /// The bucket of a request and what stands behind it in the path, as they were sent.
    pub(crate) fn split<'a>(&self, headers: &'a HeaderMap, uri: &'a Uri) -> (&'a str, &'a str) {
        let host = headers.get(HOST).and_then(|host| host.to_str().ok());
        let path = uri.path();
        let path = path.strip_prefix('/').unwrap_or(path);
        match host.and_then(|host| self.bucket_in(host)) {
            Some(bucket) => (bucket, path),
            None => path.split_once('/').unwrap_or((path, "")),
        }
    }

    fn bucket_in<'a>(&self, host: &'a str) -> Option<&'a str> {
        let domain = self.domain.as_deref()?;
        let name = onefold_types::address::host(host);
        let (bucket, rest) = name.split_at_checked(name.len().checked_sub(domain.len() + 1)?)?;
        let is_ours = rest.strip_prefix('.').is_some_and(|rest| rest.eq_ignore_ascii_case(domain));
        (is_ours && !bucket.is_empty()).then_some(bucket)
    }
}

impl S3Host for Addressing {
    fn parse_host_header<'a>(&'a self, host: &'a str) -> S3Result<VirtualHost<'a>> {
        let named = VirtualHost::new(host);
        Ok(match self.bucket_in(host) {
            Some(bucket) => named.with_bucket(bucket),
            None => named,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_is_named_by_the_host_or_by_the_path() {
        let addressing = Addressing::new(Some("s3.example.com".to_owned()));
        let split = |host: &str, path: &str| {
            let headers = [(HOST, host.parse().unwrap())].into_iter().collect();
            let uri = path.parse().unwrap();
            let (bucket, key) = addressing.split(&headers, &uri);
            (bucket.to_owned(), key.to_owned())
        };
        let pair = |bucket: &str, key: &str| (bucket.to_owned(), key.to_owned());
        assert_eq!(split("a.b.S3.example.com:9000", "/k/l"), pair("a.b", "k/l"));
        for host in ["s3.example.com", "xs3.example.com", ".s3.example.com", "[::1]:9000", "node"] {
            assert_eq!(split(host, "/b/k/l"), pair("b", "k/l"), "{host}");
        }
        assert_eq!(split("node", "/b"), pair("b", ""));
    }
}
