//! Keys that the target takes for other keys. MinIO stores `/a` as `a`, and some stores and proxies `a//b` as `a/b`.

use bytes::Bytes;

use crate::object::Headers;
use crate::target::Body;
use crate::{Error, Exporter};

/// The name without a leading slash, and with single slashes.
fn normalized(name: &str) -> String {
    name.split_inclusive('/').filter(|segment| *segment != "/").collect()
}

impl Exporter {
    /// Whether a request for this name would reach another object in the target.
    ///
    /// It begins an upload under the name, and tries to go on under the other. No object changes by that, but a dry run
    /// does not even ask.
    pub(crate) async fn is_alias(&self, name: &str) -> Result<bool, Error> {
        let other = normalized(name);
        if other == name {
            return Ok(false);
        }
        // Such a request could reach the bucket itself.
        if other.is_empty() {
            return Ok(true);
        }
        if self.run.options.is_dry_run {
            return Ok(false);
        }
        let (upload, _) = self.target.begin_upload(name, &Headers::new()).await?;
        let part =
            self.target.put_part(&other, &upload, 1, Body::new(Bytes::from_static(b"-"))).await;
        self.abort_upload(name, &upload).await;
        match part {
            Err(Error::Target(error)) if error.refusal().1 == "NoSuchUpload" => Ok(false),
            part => part.map(|_| true),
        }
    }

    /// Fails for a file that would overwrite another one's object.
    pub(crate) async fn refuse_alias(&self, name: &str) -> Result<(), Error> {
        if !self.is_alias(name).await? {
            return Ok(());
        }
        let other = self.target.key(&normalized(name));
        Err(Error::Refused(format!("the target takes this key for {other:?}; rename the file")))
    }
}
