//! Encryption of what lies on disks. All of it is AES-256; `docs/formats/encryption.md` has the bytes.
//!
//! | what | for | mode |
//! | --- | --- | --- |
//! | [`Key::seal`] | records that are read whole | GCM, with a key for each record |
//! | [`Key::seal_sectors`] | objects that change in place | the same for each sector |
//! | [`VaultFile`] | files that are appended to and read anywhere | CTR, with a key for each file |
//! | [`Sectors`] | objects, which keep their length and whose parts may be sent twice | XTS |
//!
//! Only the first two tell forgery. The others lie under checksums, which tell damage.
//!
//! Without the feature `node` only what clients need for encrypted objects is here: [`Key`] and [`Sectors`].
//!
//! Internal to Onefold: this crate has no stable API.

#[cfg(feature = "node")]
mod direct;
#[cfg(feature = "node")]
mod file;
mod key;
mod keystream;
mod sealed_sectors;
mod sectors;
#[cfg(feature = "node")]
mod vault;

#[cfg(feature = "node")]
pub use file::VaultFile;
pub use key::Key;
pub use sealed_sectors::SEAL_BYTES;
pub use sectors::{SECTOR_BYTES, Sectors};
#[cfg(feature = "node")]
pub use vault::Vault;

#[cfg(test)]
mod tests;
