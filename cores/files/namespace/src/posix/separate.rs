//! Separating the names of a file, so that a write under one of them does not reach another which the rights keep
//! apart from it (`docs/decisions/0069-links-and-rights.md`). The authorizer decides which those are.

use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_api::attributes::Field;
use onefold_files_api::mount::Target;
use serde::{Deserialize, Serialize};

use super::Inodes;
use super::nodes::{Node, Tree};
use crate::command::Reply;
use crate::header::{Header, History, set_former_number};
use crate::query::Query;
use crate::state::Applied;
use crate::tree::{components, get_bucket};

/// The fields that S3's rights depend on.
const ACCESS_FIELDS: [Field; 3] = [Field::Owner, Field::Acl, Field::Tags];

/// Another name of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherName {
    /// Its key in the file's bucket.
    pub key: String,
    /// Whether it has the owner, ACL and tags of the name that was asked about.
    pub has_same_access: bool,
}

fn access_headers(node: &Node) -> [Option<(&String, &String)>; 3] {
    ACCESS_FIELDS.map(|field| node.info.as_ref()?.attributes.headers_of(field).next())
}

impl Query<'_> {
    /// Nothing if the target does not lead to its inode.
    pub(crate) fn other_names(
        &self,
        bucket: &str,
        file: &Target,
    ) -> Result<Option<Vec<OtherName>>, FilesError> {
        let Some(bucket) = get_bucket(self.0, bucket)? else { return Ok(None) };
        let tree = Tree::for_reading(self.0, bucket);
        let Some(node) = tree.matching(&file.key, file.ino)? else { return Ok(None) };
        let describe = |other: Node| {
            let has_same_access = access_headers(&other) == access_headers(&node);
            OtherName { key: other.key, has_same_access }
        };
        Ok(Some(tree.other_names(&node)?.into_iter().map(describe).collect()))
    }
}

impl Inodes<'_, '_> {
    /// The command lists the names that stay, so that one which is renamed meanwhile does not escape it.
    pub(crate) fn separate_names(
        &mut self,
        bucket: &str,
        file: &Target,
        kept: &[String],
    ) -> Applied<Reply> {
        let tree = self.tree(bucket)?;
        let others = tree.other_names(&tree.target(file)?)?;
        let own_growth = core::mem::take(&mut self.change.growth);
        for mut other in others.into_iter().filter(|other| !kept.contains(&other.key)) {
            self.drop_hint(bucket, &other)?;
            let salt = self.new_salt();
            other.header = Header { salt, history: History::Created, ..other.header };
            self.save_with(bucket, &mut other, |attributes| {
                set_former_number(attributes, file.ino)
            })?;
        }
        // As for the write itself, only the folders of the written name can refuse this.
        self.change.growth = own_growth;
        self.change.note_growth(bucket, &components(&file.key).0);
        Ok(Reply::Done)
    }
}
