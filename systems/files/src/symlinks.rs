//! Following a symbolic link within its bucket, for readers that are no mount. Internal to Onefold.

use std::collections::VecDeque;

use crate::api::limits::INLINE_BYTES_MAX;
use crate::api::posix::is_symlink;
use crate::api::{FileInfo, FilePath, FileSystem, FilesError, ListRequest};

/// Most links on the way to one file; as many as Linux follows.
pub const LINKS_MAX: usize = 40;

/// What a link leads to.
pub enum Followed {
    /// A file that is no link.
    File(FilePath, FileInfo),
    /// A folder, or the bucket.
    Folder(FilePath),
}

/// Why a link cannot be followed.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// Nothing has the name of its target.
    #[error("it leads nowhere")]
    Dangling,
    /// It has passed [`LINKS_MAX`] links.
    #[error("too many links lead to each other")]
    Circular,
    /// Its target has more `..` than there are folders above it.
    #[error("it leads out of its bucket")]
    Outside,
    /// This target begins with a slash.
    #[error("{0:?} is a path of some machine")]
    Absolute(String),
    /// No key is spelled like its target.
    #[error("its target is not UTF-8")]
    NotText,
    /// A right is missing, or the cluster does not answer.
    #[error(transparent)]
    Files(#[from] FilesError),
}

/// Goes name by name, as path_resolution(7) describes it. It looks at no file or folder that `may_read` refuses.
///
/// # Errors
/// See [`LinkError`].
pub async fn follow<F: Future<Output = Result<(), FilesError>>>(
    files: &dyn FileSystem,
    link: &FilePath,
    may_read: impl Fn(FilePath) -> F,
) -> Result<Followed, LinkError> {
    let bucket = link.bucket();
    let mut passed: Vec<String> = link.key().split('/').map(str::to_owned).collect();
    let mut ahead: VecDeque<String> = passed.pop().into_iter().collect();
    let mut links: usize = 0;
    let mut refusal = None;
    while let Some(name) = ahead.pop_front() {
        if name.is_empty() || name == "." {
            continue;
        }
        if name == ".." {
            passed.pop().ok_or(LinkError::Outside)?;
            continue;
        }
        passed.push(name);
        let path = FilePath::existing(bucket, &passed.join("/"));
        let found = match may_read(path.clone()).await {
            Ok(()) => files.stat(bucket, path.key()).await,
            Err(error) => Err(error),
        };
        refusal = None;
        match found {
            Ok(info) if is_symlink(&info.attributes) => {
                links += 1;
                if links > LINKS_MAX {
                    return Err(LinkError::Circular);
                }
                passed.pop();
                for next in relative_target(files, &path).await?.rsplit('/') {
                    ahead.push_front(next.to_owned());
                }
            }
            Ok(info) if ahead.is_empty() => return Ok(Followed::File(path, info)),
            Ok(_) | Err(FilesError::NoSuchKey { .. }) => {}
            // Who may read what is in a folder need not have the right to a file of its name.
            Err(error @ FilesError::Invalid { .. }) => refusal = Some(error),
            Err(error) => return Err(error.into()),
        }
    }
    passed.push(String::new());
    let folder = FilePath::new(bucket, &passed.join("/"))?;
    if let Err(error) = may_read(folder.clone()).await {
        return Err(refusal.filter(|_| !error.is_retryable()).unwrap_or(error).into());
    }
    let request = ListRequest {
        bucket: bucket.to_owned(),
        prefix: folder.key().to_owned(),
        limit: 1,
        ..ListRequest::default()
    };
    if files.list(request).await?.entries.is_empty() {
        return Err(refusal.map_or(LinkError::Dangling, LinkError::Files));
    }
    Ok(Followed::Folder(folder))
}

async fn relative_target(files: &dyn FileSystem, link: &FilePath) -> Result<String, LinkError> {
    let reader = files.open(link.bucket(), link.key()).await?;
    let bytes = reader.read_bytes(0..INLINE_BYTES_MAX as u64).await?;
    let target = String::from_utf8(bytes.to_vec()).map_err(|_| LinkError::NotText)?;
    if target.starts_with('/') {
        return Err(LinkError::Absolute(target));
    }
    Ok(target)
}
