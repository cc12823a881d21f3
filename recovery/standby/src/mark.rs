//! A key in the primary that the standby writes in each round, after it has taken its image.
//!
//! A primary that was set back to old disks soon has as many revisions as before. Only the standby writes this key,
//! so the key stays behind whatever else is written.

use onefold_image::{Cluster, ImageError};
use onefold_kv::{Compare, CompareResult, CompareTarget, RangeRequest, TxnRequest};
use onefold_types::{ClusterId, Revision};

use crate::site::put;

/// One standby's key, as the primary has it.
pub(crate) struct Mark {
    key: String,
    /// When it was written last; zero if never.
    pub(crate) written: Revision,
    /// The revision of the primary's system keyspace when it was read.
    pub(crate) read: Revision,
}

impl Mark {
    pub(crate) async fn read(primary: &Cluster, standby: ClusterId) -> Result<Self, ImageError> {
        let key = format!("standby/mark/{standby}");
        let found = primary.system().range(RangeRequest::key(key.clone())).await?;
        let written = found.kvs.first().map_or(Revision::ZERO, |record| record.mod_revision);
        Ok(Self { key, written, read: found.header.revision })
    }

    /// Writes it anew and says at which revision, unless the primary was set back since it was read.
    pub(crate) async fn renew(self, primary: &Cluster) -> Result<Revision, ImageError> {
        let as_read = CompareTarget::ModRevision(self.written.get().cast_signed());
        let request = TxnRequest {
            compare: vec![Compare::new(self.key.clone(), CompareResult::Equal, as_read)],
            success: vec![put(self.key, &true)],
            failure: Vec::new(),
        };
        let response = primary.system().txn(request).await?;
        if !response.succeeded {
            let reason = "the primary's record of this standby has changed during a round";
            return Err(ImageError::Cluster(reason.to_owned()));
        }
        Ok(response.header.revision)
    }
}
