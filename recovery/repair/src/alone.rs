//! Repair of the only node of a cluster, where the log and the table make up for each other.

use std::path::PathBuf;

use onefold_cipher::Key;
use onefold_data_dir::{DataDir, decrypted};
use onefold_disaster::{DamagedLog, is_uncompacted};
use onefold_node_core::registry::Formed;
use onefold_table::{FjallTable, TableError, TableOptions};
use onefold_worker::blocking;

use crate::{Repair, RepairError, RepairOptions, describe_log};

/// Opens the table. A damaged one is corrected, or else replaced by an empty one if it `follows_from_log`.
pub(crate) async fn open_table(
    data_dir: &mut DataDir,
    options: TableOptions,
    follows_from_log: bool,
) -> Result<FjallTable, RepairError> {
    restore_markers(data_dir)?;
    if data_dir.is_table_damaged() {
        correct_flips(data_dir).await?;
    }
    let mut opened = data_dir.open_table(options).await;
    if opened.as_ref().is_err_and(TableError::is_damage) {
        correct_flips(data_dir).await?;
        opened = data_dir.open_table(options).await;
    }
    match opened {
        Ok(table) if follows_from_log && data_dir.is_table_damaged() => drop(table),
        Err(error) if follows_from_log && error.is_damage() => {}
        opened => return opened.map_err(|error| table_error(data_dir, error)),
    }
    let aside = data_dir.set_table_aside()?;
    tracing::warn!("the damaged table is in {} now, and is rebuilt from the log", aside.display());
    Ok(data_dir.open_table(options).await?)
}

pub(crate) async fn repair(
    mut data_dir: DataDir,
    formed: Formed,
    options: RepairOptions,
    key: Option<&Key>,
) -> Result<Repair, RepairError> {
    restore_markers(&data_dir)?;
    let corrected = correct_flips(&mut data_dir).await?;
    let damage = match data_dir.open_log().await.map(|(_, log)| is_uncompacted(&log)) {
        Ok(_) if options.renew => {
            "no damage; a single node is not renewed, but its log is fitted to its table. If its cluster has grown \
             since this directory was copied, repeat this with --join and the address of a running node".to_owned()
        }
        Ok(follows_from_log) => {
            return blocking(move || verify_table(&mut data_dir, follows_from_log, &corrected)).await;
        }
        Err(error) if error.is_damage() => describe_log(&error),
        Err(error) => return Err(error.into()),
    };
    let vault = data_dir.read_vault(key)?;
    let table = data_dir.open_table(TableOptions::default()).await;
    let table = decrypted(table.map_err(|error| table_error(&data_dir, error))?, &vault);
    blocking(move || {
        let path = data_dir.path().to_owned();
        let damaged = DamagedLog {
            folder: &data_dir.part("log"),
            node: data_dir.node().unwrap_or_default(),
            owner: data_dir.incarnation(),
            formed: &formed,
            vault: &vault,
            table: &table,
        };
        let log = damaged.salvage()?;
        if let Some(reason) = damaged.obstacle(&log)? {
            return Err(RepairError::Irreparable { path, reason: format!("{reason} ({damage})") });
        }
        if !log.losses.is_empty() && !options.force {
            return Err(RepairError::Loss { path, losses: log.losses.join("; ") });
        }
        let aside = data_dir.copy_log_aside()?;
        onefold_log::rewrite(&vault, damaged.folder, damaged.owner, &log.groups)?;
        Ok(Repair::Salvaged { damage, losses: log.losses, aside })
    })
    .await
}

fn restore_markers(data_dir: &DataDir) -> Result<(), TableError> {
    for file in FjallTable::restore_markers(&data_dir.part("table"), data_dir.incarnation())? {
        tracing::warn!(
            "{} was lost or damaged, and is written anew; it held no data",
            file.display()
        );
    }
    Ok(())
}

/// Returns the files that were corrected. Damage that remains is noted again when it is met.
async fn correct_flips(data_dir: &mut DataDir) -> Result<Vec<PathBuf>, RepairError> {
    let path = data_dir.part("table");
    let corrected = blocking(move || FjallTable::correct_flips(&path)).await?;
    for file in &corrected {
        tracing::warn!("flipped bits in {} are corrected; check the disk", file.display());
    }
    if !corrected.is_empty() {
        data_dir.clear_table_damage()?;
    }
    Ok(corrected)
}

fn verify_table(
    data_dir: &mut DataDir,
    follows_from_log: bool,
    corrected: &[PathBuf],
) -> Result<Repair, RepairError> {
    match FjallTable::verify(&data_dir.part("table"), data_dir.incarnation()) {
        Ok(()) if corrected.is_empty() => Ok(Repair::Whole),
        Ok(()) => {
            let files: Vec<_> = corrected.iter().map(|file| file.display().to_string()).collect();
            Ok(Repair::Corrected { damage: format!("bits were flipped in {}", files.join(", ")) })
        }
        Err(error) if follows_from_log && error.is_damage() => {
            data_dir.note_table_damage()?;
            Ok(Repair::Table { damage: describe_table(&error) })
        }
        Err(error) => Err(table_error(data_dir, error)),
    }
}

/// The error for a table that nothing can replace.
fn table_error(data_dir: &DataDir, error: TableError) -> RepairError {
    if !error.is_damage() {
        return error.into();
    }
    let reason =
        format!("{}, and the log no longer has all that was in it", describe_table(&error));
    RepairError::Irreparable { path: data_dir.path().to_owned(), reason }
}

/// The damage of a table, without the advice to start other nodes.
pub(crate) fn describe_table(error: &TableError) -> String {
    match error {
        TableError::Corrupt { file, reason } => {
            format!("table file {} is damaged: {reason}", file.display())
        }
        other => other.to_string(),
    }
}
