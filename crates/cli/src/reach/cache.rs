//! Where commands found the nodes of clusters, in a file of the user's cache folder. Nothing depends on
//! it: without it a command only knows the nodes that it was told.

use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use onefold_client::Members;
use serde::{Deserialize, Serialize};

/// Clusters that are remembered; the one that was reached longest ago is forgotten.
const CLUSTERS_MAX: usize = 16;

/// Addresses of a cluster that are remembered, and ways that led to it.
const ADDRESSES_MAX: usize = 64;

/// A larger file was not written by this program.
const FILE_BYTES_MAX: u64 = 256 << 10;

/// What is remembered.
#[derive(Debug, Default)]
pub struct AddressCache {
    /// Where it is kept, if there is a place.
    path: Option<PathBuf>,
    /// The cluster that was reached last comes first.
    clusters: Vec<Cluster>,
}

/// One cluster, and how it was reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Cluster {
    #[serde(flatten)]
    members: Members,
    /// Addresses that users named and that led to it.
    named: Vec<String>,
}

impl AddressCache {
    /// What the user's commands have found so far.
    pub fn of_user() -> Self {
        let named = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
        // systemd gives a mount no `HOME`.
        let usual = std::env::home_dir().map(|home| home.join(".cache"));
        let folder = named.into_iter().chain(usual).find(|folder| folder.is_absolute());
        folder.map(|folder| Self::at(folder.join("onefold/clusters.json"))).unwrap_or_default()
    }

    /// What a file has; nothing if it can't be read or is damaged.
    fn at(path: PathBuf) -> Self {
        let read = || -> std::io::Result<Vec<Cluster>> {
            let mut text = Vec::new();
            std::fs::File::open(&path)?.take(FILE_BYTES_MAX).read_to_end(&mut text)?;
            Ok(serde_json::from_slice(&text)?)
        };
        let clusters = read().unwrap_or_else(|error| {
            tracing::debug!("nothing is known of clusters: {}: {error}", path.display());
            Vec::new()
        });
        Self { path: Some(path), clusters }
    }

    /// The cluster that was found last at one of these addresses.
    pub fn find(&self, named: &[String]) -> Option<Members> {
        let leads_there = |cluster: &&Cluster| {
            let mut ways = cluster.named.iter().chain(&cluster.members.addresses);
            ways.any(|way| named.contains(way))
        };
        self.clusters.iter().find(leads_there).map(|cluster| cluster.members.clone())
    }

    /// Where the cluster was named that was reached last.
    pub fn last(&self) -> Option<&[String]> {
        self.clusters.first().map(|cluster| &*cluster.members.addresses)
    }

    /// Notes whom these addresses led to. A file that cannot be written is no error.
    pub fn remember(mut self, named: &[String], members: &Members) {
        let known = self.clusters.iter().position(|known| known.members.cluster == members.cluster);
        let mut cluster = match known {
            Some(place) => self.clusters[place].clone(),
            None => Cluster { members: members.clone(), named: Vec::new() },
        };
        cluster.members = members.clone();
        cluster.members.addresses.truncate(ADDRESSES_MAX);
        cluster.named.retain(|way| !named.contains(way));
        cluster.named.splice(0..0, named.iter().cloned());
        cluster.named.truncate(ADDRESSES_MAX);
        if self.clusters.first() == Some(&cluster) {
            return;
        }
        if let Some(place) = known {
            self.clusters.remove(place);
        }
        self.clusters.insert(0, cluster);
        self.clusters.truncate(CLUSTERS_MAX);
        if let Some(path) = &self.path
            && let Err(error) = write(path, &self.clusters)
        {
            tracing::debug!("{} is not written: {error}", path.display());
        }
    }
}

/// Replaces the file as a whole: commands that run at the same time see the old or the new one.
fn write(path: &Path, clusters: &[Cluster]) -> std::io::Result<()> {
    let folder = path.parent().ok_or(std::io::ErrorKind::NotFound)?;
    std::fs::create_dir_all(folder)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(&serde_json::to_vec(clusters)?)?;
    file.persist(path)?;
    Ok(())
}

#[cfg(test)]
mod tests {

    use onefold_types::ClusterId;

    use super::*;

    fn members(cluster: u64, ports: &[u16]) -> Members {
        let addresses = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        Members { cluster: ClusterId(cluster), addresses }
    }

    #[test]
    fn the_cluster_reached_last_at_an_address_is_found_by_any_of_its_nodes() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("cache/onefold/clusters.json");
        let memory = || AddressCache::at(path.clone());
        let named = ["localhost:7000".to_owned()];
        let (old, new) = (members(u64::MAX, &[7000, 7010]), members(2, &[7000, 7020]));
        assert_eq!(memory().find(&named), None);
        memory().remember(&named, &old);
        assert_eq!(memory().find(&named), Some(old.clone()));
        memory().remember(&named, &new);
        assert_eq!(memory().find(&named), Some(new.clone()));
        assert_eq!(memory().find(&["127.0.0.1:7010".to_owned()]), Some(old));
        assert_eq!(memory().last(), Some(&*new.addresses));
        // Nodes come and go.
        memory().remember(&named, &members(2, &[7020, 7030]));
        assert_eq!(memory().find(&["127.0.0.1:7030".to_owned()]), Some(members(2, &[7020, 7030])));
        for cluster in 10..10 + 2 * CLUSTERS_MAX as u64 {
            memory().remember(&[], &members(cluster, &[1]));
        }
        assert_eq!(memory().clusters.len(), CLUSTERS_MAX);
    }

    #[test]
    fn a_file_that_is_damaged_or_cannot_be_written_harms_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("clusters.json");
        std::fs::write(&path, b"{ half a fi").unwrap();
        let memory = || AddressCache::at(path.clone());
        assert!(memory().clusters.is_empty());
        memory().remember(&[], &members(1, &[7000]));
        assert_eq!(memory().clusters.len(), 1);
        // A file where a folder should be.
        AddressCache::at(path.join("below/clusters.json")).remember(&[], &members(1, &[7000]));
        AddressCache::default().remember(&[], &members(1, &[7000]));
    }
}
