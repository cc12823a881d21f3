//! `onefold:service`: what the adapters of web frameworks need beyond WASI.

use bytes::Bytes;
use pbkdf2::pbkdf2_hmac;
use sha1::Sha1;
use sha2::{Sha256, Sha512};

use super::{Function, Returned};
use crate::abi::{Arguments, Value};
use crate::limits::{DERIVED_KEY_BYTES_MAX, PBKDF2_ROUNDS_MAX, SCRYPT_BYTES_MAX};
use crate::wasi::Binding;
use crate::wasi::bodies::RequestState;
use crate::wasi::system::System;

pub(crate) const INTERFACE: &str = "onefold:service/host@1.0.0";

/// A handler that imports this function promises to call it after each wait.
pub(crate) const REQUEST_STATE: &str = "request-state";

const FUEL_PER_PBKDF2_ROUND: u64 = 1000;

/// The output of SHA-1, the shortest of the hashes. PBKDF2 runs its rounds once for each such block of the key.
const HASH_BYTES_MIN: u64 = 20;

pub(crate) fn find(name: &str) -> Option<Binding<Function>> {
    let function = match name {
        REQUEST_STATE => request_state,
        "set-background-task" => set_background_task,
        "failed-background-task" => failed_background_task,
        "pbkdf2" => pbkdf2,
        "scrypt" => scrypt,
        _ => return None,
    };
    Some(Binding { function, may_suspend: false })
}

fn request_state(system: &mut System, _: &Arguments) -> Returned {
    Ok(Value::named(match system.request_state() {
        RequestState::Open => "open",
        RequestState::Left => "left",
        RequestState::Stopped => "stopped",
    }))
}

fn set_background_task(system: &mut System, arguments: &Arguments) -> Returned {
    if let Some(version2) = &mut system.outside.version2 {
        version2.background.running = arguments[0].handle()?;
    }
    Ok(Value::Unit)
}

fn failed_background_task(system: &mut System, _: &Arguments) -> Returned {
    Ok(system.outside.version2.as_ref().map_or(0, |version2| version2.background.failed).into())
}

fn refusal(reason: &str) -> Returned {
    Ok(Value::error(reason))
}

/// Room for a key of the length that an argument names.
fn empty_key(length: u64) -> Result<Vec<u8>, String> {
    if !(1..=DERIVED_KEY_BYTES_MAX).contains(&length) {
        return Err(format!("a key has 1 to {DERIVED_KEY_BYTES_MAX} bytes"));
    }
    Ok(vec![0; length as usize])
}

fn pbkdf2(system: &mut System, arguments: &Arguments) -> Returned {
    let derive = match arguments[0].text()? {
        "sha1" => pbkdf2_hmac::<Sha1>,
        "sha256" => pbkdf2_hmac::<Sha256>,
        "sha512" => pbkdf2_hmac::<Sha512>,
        _ => return refusal("the hash must be sha1, sha256 or sha512"),
    };
    let password = arguments[1].bytes()?;
    let salt = arguments[2].bytes()?;
    let iterations = arguments[3].integer()?;
    let mut key = match empty_key(arguments[4].integer()?) {
        Ok(key) => key,
        Err(reason) => return refusal(&reason),
    };
    let rounds = iterations.saturating_mul((key.len() as u64).div_ceil(HASH_BYTES_MIN));
    if !(1..=PBKDF2_ROUNDS_MAX).contains(&rounds) {
        return refusal(&format!(
            "the iterations, counted for each {HASH_BYTES_MIN} bytes of the key, must be 1 to {PBKDF2_ROUNDS_MAX}"
        ));
    }
    derive(password, salt, iterations as u32, &mut key);
    system.step.work += rounds * FUEL_PER_PBKDF2_ROUND;
    Ok(Value::ok(Bytes::from(key)))
}

fn scrypt(system: &mut System, arguments: &Arguments) -> Returned {
    let password = arguments[0].bytes()?;
    let salt = arguments[1].bytes()?;
    let cost = arguments[2].integer()?;
    let block_size = arguments[3].integer()?;
    let parallelism = arguments[4].integer()?;
    let mut key = match empty_key(arguments[5].integer()?) {
        Ok(key) => key,
        Err(reason) => return refusal(&reason),
    };
    let bytes = [cost, block_size, parallelism].into_iter().fold(128, u64::saturating_mul);
    if cost < 2 || !cost.is_power_of_two() || !(1..=SCRYPT_BYTES_MAX).contains(&bytes) {
        return refusal(&format!(
            "n must be a power of 2, and 128 × n × r × p at most {} MiB",
            SCRYPT_BYTES_MAX >> 20
        ));
    }
    let parameters = scrypt::Params::new(cost.ilog2() as u8, block_size as u32, parallelism as u32);
    let parameters = parameters.expect("the bound on memory is far below those of RFC 7914");
    scrypt::scrypt(password, salt, &parameters, &mut key).expect("the key is not empty");
    system.step.work += bytes;
    Ok(Value::ok(Bytes::from(key)))
}
