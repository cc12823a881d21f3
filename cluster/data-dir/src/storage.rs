//! Opening the write-ahead log and the table of a data directory.

use std::sync::Arc;

use onefold_cipher::Vault;
use onefold_log::{Log, LogError, LogOptions, Recovered};
use onefold_table::{FjallTable, SealedTable, Table, TableError, TableOptions};
use onefold_worker::blocking;

use super::DataDir;

impl DataDir {
    /// Opens the log.
    ///
    /// # Errors
    /// When it is damaged, or gone although the directory once had one.
    pub async fn open_log(&self) -> Result<(Log, Recovered), LogError> {
        let (path, owner) = (self.part("log"), self.incarnation());
        let must_exist = self.is_log_begun();
        let options =
            LogOptions { owner, must_exist, waits_for_room: true, ..LogOptions::default() };
        let vault = self.vault().clone();
        blocking(move || Log::open_in(vault, &path, options)).await
    }

    /// Opens the table, with this directory as its owner.
    ///
    /// # Errors
    /// When it is damaged, or another directory's.
    pub async fn open_table(&self, options: TableOptions) -> Result<FjallTable, TableError> {
        let (path, owner) = (self.part("table"), self.incarnation());
        let options = TableOptions { owner, ..options };
        blocking(move || FjallTable::open(&path, options)).await
    }
}

/// The table as groups see it: decrypted, if its data directory has a key.
pub fn decrypted(table: FjallTable, vault: &Vault) -> Arc<dyn Table> {
    let (path, table) = (table.path().to_owned(), Arc::new(table));
    match vault.key() {
        Some(key) => Arc::new(SealedTable::new(table, key.clone(), path)),
        None => table,
    }
}
