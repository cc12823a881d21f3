//! Requests as nodes of release 0.1.0 know them.

use crate::Condition;
use crate::request::{Request, WriteTarget};

impl Condition {
    /// Gives up what nodes of release 0.1.0 would not understand; says whether there was any.
    pub fn make_former(&mut self) -> bool {
        let is_new = *self == Self::InTree;
        if is_new {
            *self = Self::Always;
        }
        is_new
    }
}

impl WriteTarget {
    /// As [`Condition::make_former`].
    pub fn make_former(&mut self) -> bool {
        match self {
            Self::File { options, .. } | Self::Record { options, .. } => {
                options.condition.make_former()
            }
            Self::Part { .. } => false,
        }
    }
}

impl Request {
    /// As [`Condition::make_former`].
    pub fn make_former(&mut self) -> bool {
        match self {
            Self::Rename { condition, .. } | Self::CompleteUpload { condition, .. } => {
                condition.make_former()
            }
            Self::Copy { options, .. } => options.condition.make_former(),
            Self::CreateUpload { options, .. } => options.condition.make_former(),
            Self::Exchange(path) => {
                *self = Self::Restore { path: path.clone(), to: None };
                true
            }
            _ => false,
        }
    }
}
