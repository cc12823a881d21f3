//! Finds the folders that a table has for the partitions of a load, however another program has spelled them.

use std::collections::BTreeMap;

use onefold_files::{FilesError, ListRequest};
use tokio::sync::Mutex;

use super::changes::Table;
use crate::hive::{NumericColumns, Spellings};

/// Names in one look at a folder.
const PAGE_NAMES: usize = 1000;

/// The folders within each folder of the table that the load has reached.
#[derive(Default)]
pub(super) struct Partitions(Mutex<BTreeMap<String, Spellings>>);

impl Partitions {
    /// The path of a file within the table, with the table's own names for its folders.
    pub(super) async fn as_in_table(
        &self,
        table: &Table<'_>,
        numeric: &NumericColumns,
        file: &str,
    ) -> Result<String, FilesError> {
        let Some((folders, name)) = file.rsplit_once('/') else { return Ok(file.to_owned()) };
        let mut listed = self.0.lock().await;
        let mut path = String::new();
        let mut exists = true;
        for folder in folders.split('/') {
            if exists && !listed.contains_key(&path) {
                listed.insert(path.clone(), folders_in(table, numeric, &path).await?);
            }
            let stored = listed.get(&path).map_or(Ok(None), |found| found.find(folder, table.load));
            let stored = stored.map_err(|reason| FilesError::Invalid { reason })?;
            exists = stored.is_some();
            path = format!("{path}{}/", stored.unwrap_or(folder));
        }
        Ok(path + name)
    }
}

async fn folders_in(
    table: &Table<'_>,
    numeric: &NumericColumns,
    path: &str,
) -> Result<Spellings, FilesError> {
    let mut request = ListRequest {
        bucket: table.bucket.to_owned(),
        prefix: format!("{}{path}", table.folder),
        delimiter: Some("/".to_owned()),
        limit: PAGE_NAMES,
        ..ListRequest::default()
    };
    let mut spellings = Spellings::new(numeric.clone());
    loop {
        let page = table.files.list(request.clone()).await?;
        for key in &page.common_prefixes {
            spellings.add(key[request.prefix.len()..].trim_end_matches('/'));
        }
        let Some(next) = page.next else { return Ok(spellings) };
        request.start_after = Some(next);
    }
}
