//! What the caller decides in place of the seed.

use crate::episodes::Episode;
use crate::plan::Setup;

/// The cluster and the episodes of a run, as far as they are not drawn.
#[derive(Clone, Debug, clap::Args)]
pub struct Choices {
    /// Episodes to play first
    #[arg(long = "episode", value_delimiter = ',')]
    pub episodes: Vec<Episode>,
    /// How many further episodes the seed draws
    #[arg(long, default_value_t = 5)]
    pub drawn: usize,
    /// The cluster.
    #[command(flatten)]
    pub setup: Setup,
}

impl Choices {
    /// These episodes and so many drawn ones, on a cluster of this size.
    pub fn new(nodes: usize, episodes: Vec<Episode>, drawn: usize) -> Self {
        Self { episodes, drawn, setup: Setup::of_size(nodes) }
    }

    /// Puts the nodes into three zones that are so many milliseconds apart.
    #[must_use]
    pub fn with_zone_distance(mut self, milliseconds: u64) -> Self {
        self.setup.zone_distance = Some(milliseconds);
        self
    }

    pub(crate) fn count(&self) -> usize {
        self.episodes.len() + self.drawn
    }

    /// The flags that make these choices.
    pub fn to_flags(&self) -> Vec<String> {
        let mut flags = self.setup.to_flags();
        flags.extend(self.episodes.iter().map(|episode| format!("--episode={episode}")));
        flags.push(format!("--drawn={}", self.drawn));
        flags
    }
}
