//! The check before a multipart upload is completed: days may have passed since its parts were stored.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use onefold_files_client::write::{Unconfirmed, confirm};
use onefold_files_namespace::Lookup;
use onefold_replica::Consistency;

use super::LocalFiles;
use crate::api::FilesError;
use crate::content::{Content, Extent};

impl LocalFiles {
    /// Makes sure that running nodes have the bytes of the chosen parts. The upload stays open after a
    /// refusal, so the client can send the part again.
    pub(super) fn confirm_parts<'a>(
        &'a self,
        upload: (&'a str, &'a str, &'a str),
        chosen: &'a [(u16, String)],
    ) -> BoxFuture<'a, Result<(), FilesError>> {
        Box::pin(async move {
            let lookup =
                Lookup::Parts(upload.0.to_owned(), upload.1.to_owned(), upload.2.to_owned());
            let found = self.commands.look_up(lookup, Consistency::Linearizable).await;
            let mut stored: BTreeMap<u16, Content> = match found {
                Ok(stored) => stored,
                // The command says so itself, unless it is the retry of one that completed the upload.
                Err(FilesError::NoSuchUpload { .. } | FilesError::NoSuchBucket { .. }) => {
                    return Ok(());
                }
                Err(error) => return Err(error),
            };
            let (mut numbers, mut extents) = (Vec::new(), Vec::<Extent>::new());
            for (number, _) in chosen {
                extents.extend(stored.remove(number).unwrap_or_default().extents);
                numbers.resize(extents.len(), *number);
            }
            match confirm(self.host(), &extents).await {
                Err(Unconfirmed::Lost(chunk)) => {
                    let place = extents.iter().position(|extent| extent.chunk == chunk);
                    Err(FilesError::InvalidPart {
                        number: numbers
                            [place.expect("only chunks of these extents are asked about")],
                        reason: format!(
                            "every replica of its chunk {chunk} was lost; upload it again"
                        ),
                    })
                }
                confirmed => Ok(confirmed?),
            }
        })
    }
}
