//! The listings of both sides.

use futures::future::ready;
use futures::stream::{self, LocalBoxStream};
use futures::{StreamExt, TryStreamExt};
use onefold_copy::{Merge, files_below};
use onefold_files::{FileInfo, FilePath};
use onefold_s3_client::{Listed, Listing};

use crate::{Error, Exporter};

/// The file and the object of one name.
pub(crate) type Pair = onefold_copy::Pair<FileInfo, Listed>;

/// The names in a folder, whose key in the target is `prefix`.
pub(crate) fn side_by_side<'a>(
    exporter: &'a Exporter,
    folder: &str,
    prefix: &'a str,
) -> LocalBoxStream<'a, Result<Pair, Error>> {
    let Exporter { source, target, .. } = exporter;
    let folder = FilePath::existing(source.bucket(), &exporter.key(folder));
    let files = files_below(&*exporter.files, &folder).err_into();
    let files = files.map_ok(|(key, file)| (key[source.key().len()..].to_owned(), file));

    let is_dry_run = exporter.run.options.is_dry_run;
    let pages =
        stream::try_unfold(Listing::new(&target.0, prefix, false), move |mut listing| async move {
            let page = match listing.next_page().await {
                // A dry run has not created the bucket.
                Err(error) if is_dry_run && error.refusal().1 == "NoSuchBucket" => None,
                page => page?,
            };
            Ok::<_, Error>(page.map(|page| (stream::iter(page).map(Ok::<_, Error>), listing)))
        });
    let name_of = |object: &Listed| object.key[target.0.target().prefix.len()..].to_owned();
    let objects = pages.try_flatten().map_ok(move |object| (name_of(&object), object));

    let pairs = Merge::new(files, objects).pairs();
    pairs.try_filter(|pair| ready(exporter.is_exported(&pair.name))).boxed_local()
}
