//! A key in the primary that the standby writes in each round, after it has taken its image.
//!
//! A primary that was set back to old disks soon has as many revisions as before. Only the standby writes this key,
//! so the key stays behind whatever else is written. Its value is the latest format of images that the standby loads.

use onefold_image::{Cluster, FORMAT, ImageError};
use onefold_kv::{RangeRequest, TxnRequest};
use onefold_records::Consistency::Linearizable;
use onefold_records::{Record, Table, schema};
use onefold_types::{ClusterId, Revision};

use crate::api::Standby;
use crate::site::Site;

const MARKS: Table<u32> = schema::STANDBY_MARKS.of();

/// One standby's key, as the primary has it.
pub(crate) struct Mark {
    record: Record<u32>,
    /// When it was written last; zero if never.
    pub(crate) written: Revision,
    /// The revision of the primary's system keyspace when it was read.
    pub(crate) read: Revision,
}

impl Mark {
    pub(crate) async fn read(primary: &Cluster, standby: ClusterId) -> Result<Self, ImageError> {
        let record = MARKS.record(standby);
        let found = primary.system().range(RangeRequest::key(record.key().to_owned())).await?;
        let written = record.among(&found.kvs).map_or(Revision::ZERO, |stored| stored.revision);
        Ok(Self { record, written, read: found.header.revision })
    }

    /// Writes it anew and says at which revision, unless the primary was set back since it was read.
    pub(crate) async fn renew(
        self,
        primary: &Cluster,
        format: u32,
    ) -> Result<Revision, ImageError> {
        let request = TxnRequest {
            compare: vec![self.record.is_at(self.written)],
            success: vec![self.record.put(&format)],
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

/// The standbys that cannot follow a primary whose upgrade is finished, as of their last rounds.
///
/// # Errors
/// When the primary does not answer, or refuses.
pub async fn standbys_not_upgraded(primary: &Cluster) -> Result<Vec<Standby>, ImageError> {
    let site = Site::read(primary.system()).await?;
    let mut not_upgraded = Vec::new();
    for standby in site.standbys {
        // A standby of release 0.3.0 writes no mark.
        let format = MARKS.record(standby.cluster).value(primary.system(), Linearizable).await?;
        if format < Some(FORMAT) {
            not_upgraded.push(standby);
        }
    }
    Ok(not_upgraded)
}

/// Refuses to finish the primary's upgrade if its writes would then stop for a standby that cannot follow. Any other
/// standby only waits for its own upgrade, and the releases let the primary go first.
pub(crate) async fn check_upgrade(primary: &Cluster) -> Result<(), ImageError> {
    let standbys = standbys_not_upgraded(primary).await?;
    if let Some(bounded) = standbys.iter().find(|standby| standby.lag_max_ms.is_some()) {
        let cluster = bounded.cluster;
        return Err(ImageError::Refused(format!(
            "standby {cluster} has not finished its upgrade and would stop following, so its --lag-max would stop \
             this cluster's writes; finish it there and wait for its next round, or run `onefold standby forget \
             {cluster}` if it is gone"
        )));
    }
    for standby in standbys {
        tracing::warn!(
            "standby {} stops following until its own upgrade is finished",
            standby.cluster
        );
    }
    Ok(())
}
