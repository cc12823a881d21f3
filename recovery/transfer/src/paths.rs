//! What a path of the cluster is: a file, a folder, or a place to put things.

use onefold_files::{FilePath, FilesError, ListRequest};

use crate::{Error, Files};

/// Whether a file is there.
///
/// # Errors
/// When the cluster fails or refuses.
pub async fn file_exists(files: &Files, path: &FilePath) -> Result<bool, FilesError> {
    match files.stat(path.bucket(), path.key()).await {
        Ok(_) => Ok(true),
        Err(FilesError::NoSuchKey { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether anything is in a folder.
///
/// # Errors
/// When the cluster fails or refuses.
pub async fn folder_exists(files: &Files, folder: &FilePath) -> Result<bool, FilesError> {
    let bucket = folder.bucket().to_owned();
    let prefix = folder.key().to_owned();
    let request = ListRequest { bucket, prefix, limit: 1, ..ListRequest::default() };
    Ok(!files.list(request).await?.entries.is_empty())
}

/// The path with the slash of a folder.
///
/// # Errors
/// When its key would be too long.
pub fn as_folder(path: &FilePath) -> Result<FilePath, FilesError> {
    if path.is_directory() { Ok(path.clone()) } else { path.join("/") }
}

/// The name that a path ends in; of a bucket, its own.
pub fn name(path: &FilePath) -> &str {
    if path.is_bucket() { path.bucket() } else { path.file_name() }
}

/// What stands before the `/BUCKET/KEY` of a URI, and that. The host of an HDFS URI stands for this cluster.
pub fn split_scheme(text: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = text.split_once(":/")?;
    let path_bytes = match (scheme, rest.strip_prefix('/')) {
        ("s3" | "s3a" | "s3n", Some(_)) => rest.len(),
        ("hdfs" | "viewfs" | "webhdfs", Some(host)) => {
            host.find('/').map_or(0, |slash| host.len() - slash)
        }
        ("hdfs", None) => rest.len() + 1,
        _ => return None,
    };
    Some(text.split_at(text.len() - path_bytes))
}

/// `/BUCKET/KEY` for a URI of the cluster; anything else as it is.
pub fn without_scheme(text: &str) -> &str {
    split_scheme(text).map_or(text, |(_, path)| if path.is_empty() { "/" } else { path })
}

/// Makes single slashes of doubled ones in a path to read, unless some key has them.
pub async fn mend_slashes(files: &Files, path: &mut String) {
    let Some(last) = path.rfind("//").filter(|_| path.starts_with('/')) else { return };
    // Where the cluster cannot tell, whoever uses the path says why.
    if let Ok(folder) = path[..last + 2].parse::<FilePath>()
        && folder_exists(files, &folder).await.unwrap_or(true)
    {
        return;
    }
    while path.contains("//") {
        *path = path.replace("//", "/");
    }
}

/// Where things go that are put, copied or moved, as for `cp`.
pub struct Target {
    path: FilePath,
    /// A folder of this name is there.
    is_there: bool,
}

impl Target {
    /// Finds out what a target is. For several things it has to be a folder.
    ///
    /// # Errors
    /// When it is none then, or the cluster fails.
    pub async fn find(files: &Files, text: &str, sources: usize) -> crate::Result<Self> {
        let path: FilePath = text.parse()?;
        let folder = as_folder(&path)?;
        let is_there = path.is_bucket() || folder_exists(files, &folder).await?;
        // Where S3 programs made a file and a folder of one name, the name without a slash is the file's.
        let is_folder = is_there && (path.is_directory() || !file_exists(files, &path).await?);
        if sources != 1 && !is_folder && !path.is_directory() {
            return Err(Error::Unfit(format!(
                "{path} is not a directory; for several sources, end the target in / to make it one"
            )));
        }
        let path = if is_folder { folder } else { path };
        Ok(Self { path, is_there: is_folder })
    }

    /// The place that one thing is to have, whatever is there.
    pub fn exactly(path: FilePath) -> Self {
        Self { path, is_there: false }
    }

    /// Whether things go into it, and not in its place.
    pub fn is_folder(&self) -> bool {
        self.path.is_directory()
    }

    /// Where a file of this name goes.
    ///
    /// # Errors
    /// When that is no valid key.
    pub fn file(&self, name: &str) -> Result<FilePath, FilesError> {
        if self.is_folder() { self.path.join(name) } else { Ok(self.path.clone()) }
    }

    /// Where a folder of this name goes: into a folder that is there, else it gets the target's name.
    ///
    /// # Errors
    /// When that is no valid key.
    pub fn folder(&self, name: &str, sources: usize) -> Result<FilePath, FilesError> {
        if self.is_there || sources > 1 {
            return self.path.join(&format!("{name}/"));
        }
        as_folder(&self.path)
    }

    /// The folder whose content is to come from a folder.
    ///
    /// # Errors
    /// When that is no valid key.
    pub fn content(&self) -> Result<FilePath, FilesError> {
        as_folder(&self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::patterns::tests::files;

    #[tokio::test]
    async fn a_folder_takes_things_into_it() {
        let files = files().await;
        for (target, file, folder) in [
            ("/logs/mon", "/logs/mon/f", "/logs/mon/f/"),
            ("/logs/new", "/logs/new", "/logs/new/"),
            ("/logs/new/", "/logs/new/f", "/logs/new/"),
            ("/logs", "/logs/f", "/logs/f/"),
            ("/logs/top", "/logs/top", "/logs/top/"),
        ] {
            let found = Target::find(&files, target, 1).await.unwrap();
            assert_eq!(found.file("f").unwrap().to_string(), file);
            assert_eq!(found.folder("f", 1).unwrap().to_string(), folder);
        }
        assert!(Target::find(&files, "/logs/new", 2).await.is_err());
        assert!(Target::find(&files, "/logs/new/", 2).await.is_ok());
    }
}
