//! The groups of the namespace that some nodes have, each as of another moment. Blocks.

use std::collections::BTreeMap;

use onefold_files::image::HIDDEN;
use onefold_files::{FilesError, Query, finished, unfinished};
use onefold_table::SpaceView;
use onefold_types::{GroupId, Timestamp};

pub(crate) struct Namespaces {
    /// With the transfers finished that are known to be committed.
    pub(crate) views: BTreeMap<GroupId, SpaceView>,
    /// The group of each bucket that is there. Of two that have one, that which its route names.
    pub(crate) buckets: BTreeMap<String, GroupId>,
    /// The other buckets that routes name, each with its group.
    pub(crate) elsewhere: BTreeMap<String, GroupId>,
}

impl Namespaces {
    /// Those among `views`, which have the root.
    pub(crate) fn of(
        views: &BTreeMap<GroupId, SpaceView>,
        time: Timestamp,
    ) -> Result<Self, FilesError> {
        let mut views = views.clone();
        views.retain(|group, _| group.is_namespace());
        let states = views.iter().map(|(group, view)| Ok((*group, Query(view).group_state()?)));
        for (group, ids) in unfinished(&states.collect::<Result<_, FilesError>>()?) {
            views.insert(group, finished(group, views[&group].clone(), &ids, time)?);
        }
        let routes = Query(&views[&GroupId::NAMESPACE]).routes()?.into_iter();
        let mut elsewhere: BTreeMap<_, _> =
            routes.map(|(bucket, route)| (bucket, route.group)).collect();
        let mut buckets = BTreeMap::new();
        for (group, view) in &views {
            for bucket in
                Query(view).bucket_images()?.into_iter().filter(|it| !it.name.starts_with(HIDDEN))
            {
                if !buckets.contains_key(&bucket.name) || elsewhere.get(&bucket.name) == Some(group)
                {
                    buckets.insert(bucket.name, *group);
                }
            }
        }
        elsewhere
            .retain(|bucket, group| !buckets.contains_key(bucket) && !views.contains_key(group));
        Ok(Self { views, buckets, elsewhere })
    }
}
