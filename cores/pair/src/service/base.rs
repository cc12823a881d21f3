//! A service as another replica can take it up.

use super::digest::Digested;
use super::image::{Digest, Image};
use super::program::Program;
use super::state::ServiceState;

/// A service at one moment: all that another replica needs to go on from there. Cloning shares the memory.
#[derive(Clone, Debug)]
pub struct Base {
    /// The program's part.
    pub image: Image,
    /// All else.
    pub state: ServiceState,
    /// The hash of both.
    pub digest: Digest,
}

impl Base {
    pub(super) fn of(program: &mut dyn Program, state: &ServiceState) -> Self {
        let image = program.image();
        let digest = Digest(image.digest().0 ^ state.digest());
        Self { image, state: state.clone(), digest }
    }
}
