//! CRC-32C. The fast one asks the system what the processor can do, so it needs a system.

#[cfg(target_os = "none")]
pub(super) use bitwise as crc32c;
#[cfg(not(target_os = "none"))]
pub(super) use crc_fast::crc32_iscsi as crc32c;

#[cfg(any(test, target_os = "none"))]
pub(super) fn bitwise(bytes: &[u8]) -> u32 {
    const POLYNOMIAL: u32 = 0x82f6_3b78;
    let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * POLYNOMIAL);
    !bytes.iter().fold(!0, |crc, &byte| (0..8).fold(crc ^ u32::from(byte), shift))
}

#[test]
fn both_ways_agree() {
    assert_eq!(bitwise(b"123456789"), crc32c(b"123456789"));
}
