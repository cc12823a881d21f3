//! Wrong usage that clap cannot see, such as two flags that contradict each other. It ends in exit code 2, too.

use std::fmt;

/// The exit code of wrong usage.
pub const EXIT_CODE: u8 = 2;

/// Like `ensure!`, for what is wrong with the command line whatever the state of the cluster or this machine.
macro_rules! ensure_usage {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::usage::WrongUsage(format!($($message)+)).into());
        }
    };
}

/// What is wrong with the command line, and how to write it.
#[derive(Debug)]
pub struct WrongUsage(pub String);

impl WrongUsage {
    pub fn new(message: &str) -> Self {
        Self(message.to_owned())
    }
}

impl fmt::Display for WrongUsage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for WrongUsage {}

/// The exit code of a command that ends with this error.
pub fn exit_code(error: &anyhow::Error) -> u8 {
    if error.is::<WrongUsage>() { EXIT_CODE } else { 1 }
}
