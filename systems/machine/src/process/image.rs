//! How the state of a process is laid out in an [`Image`] (`docs/formats/process.md`).

use std::sync::Arc;

use bytes::Bytes;
use onefold_pair::{Chunk, Fault, Image};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Most chunks of a memory or of files: 16 GiB, which is beyond both.
const CHUNKS_MAX: usize = 1 << 20;

/// All that a program has made: what is rolled back when its handler traps.
#[derive(Clone)]
pub(super) struct Snapshot {
    pub(super) memory: Image,
    pub(super) files: Image,
    /// Its handles and its saved stack.
    pub(super) handles: Bytes,
}

/// The whole state of a process.
#[derive(Clone)]
pub(super) struct Checkpoint {
    pub(super) is_version2: bool,
    pub(super) present: Snapshot,
    /// Before the request for which its handler is suspended.
    pub(super) before_request: Option<Snapshot>,
    /// Its schedule, and what it has of the outside.
    pub(super) control: Bytes,
}

/// The rest of an image.
#[derive(Serialize, Deserialize)]
struct Contents {
    /// It stands for the layout, for the suspension pass, and for what WASI returns.
    version: u8,
    control: Bytes,
    present: Described<Extent>,
    before_request: Option<Described<Difference>>,
}

#[derive(Serialize, Deserialize)]
struct Described<T> {
    memory: T,
    files: T,
    handles: Bytes,
}

/// An image whose chunks are a range of those of the process.
#[derive(Serialize, Deserialize)]
struct Extent {
    first: usize,
    chunks: usize,
    rest: Bytes,
}

/// An image that is stored as its difference from another.
#[derive(Serialize, Deserialize)]
struct Difference {
    chunks: usize,
    places: Vec<usize>,
    /// The chunks for those places, and the image's rest.
    changed: Extent,
}

type Chunks = Vec<Option<Arc<Chunk>>>;

pub(super) fn encode(value: &impl Serialize) -> Bytes {
    postcard::to_allocvec(value).expect("plain data always serializes").into()
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Fault> {
    postcard::from_bytes(bytes).map_err(|_| foreign())
}

pub(super) fn foreign() -> Fault {
    Fault::new("the state is one of another program")
}

impl Extent {
    fn append(image: &Image, chunks: &mut Chunks) -> Self {
        let first = chunks.len();
        chunks.extend_from_slice(&image.chunks);
        Self { first, chunks: image.chunks.len(), rest: image.rest.clone() }
    }

    fn read(self, chunks: &Chunks) -> Result<Image, Fault> {
        let own = chunks.get(self.first..).and_then(|rest| rest.get(..self.chunks));
        Ok(Image { chunks: own.ok_or_else(foreign)?.to_vec(), rest: self.rest })
    }
}

impl Difference {
    fn append(image: &Image, base: &Image, chunks: &mut Chunks) -> Self {
        let places: Vec<_> = image.changed_since(base).collect();
        let changed = places.iter().map(|place| image.chunks[*place].clone()).collect();
        let changed = Extent::append(&Image { chunks: changed, rest: image.rest.clone() }, chunks);
        Self { chunks: image.chunks.len(), places, changed }
    }

    fn read(self, base: &Image, chunks: &Chunks) -> Result<Image, Fault> {
        if self.chunks > CHUNKS_MAX {
            return Err(foreign());
        }
        let changed = self.changed.read(chunks)?;
        let mut image = Image { chunks: base.chunks.clone(), rest: changed.rest };
        image.chunks.resize(self.chunks, None);
        for (place, chunk) in self.places.into_iter().zip(changed.chunks) {
            *image.chunks.get_mut(place).ok_or_else(foreign)? = chunk;
        }
        Ok(image)
    }
}

impl Checkpoint {
    pub(super) fn to_image(&self) -> Image {
        let present = &self.present;
        let mut chunks = Vec::new();
        let memory = Extent::append(&present.memory, &mut chunks);
        // So the files seldom move as the memory grows, and an increment of a snapshot stays small.
        chunks.resize(chunks.len().next_power_of_two(), None);
        let files = Extent::append(&present.files, &mut chunks);
        let before_request = self.before_request.as_ref().map(|before| Described {
            memory: Difference::append(&before.memory, &present.memory, &mut chunks),
            files: Difference::append(&before.files, &present.files, &mut chunks),
            handles: before.handles.clone(),
        });
        let present = Described { memory, files, handles: present.handles.clone() };
        let version = if self.is_version2 { 2 } else { 1 };
        let contents = Contents { version, control: self.control.clone(), present, before_request };
        Image { chunks, rest: encode(&contents) }
    }

    pub(super) fn from_image(image: &Image) -> Result<Self, Fault> {
        if !matches!(image.rest.first(), Some(1 | 2)) {
            return Err(Fault::new("the state is one of another program, or of a later release"));
        }
        let Contents { version, control, present, before_request } = decode(&image.rest)?;
        let present = Snapshot {
            memory: present.memory.read(&image.chunks)?,
            files: present.files.read(&image.chunks)?,
            handles: present.handles,
        };
        let before_request = match before_request {
            Some(before) => Some(Snapshot {
                memory: before.memory.read(&present.memory, &image.chunks)?,
                files: before.files.read(&present.files, &image.chunks)?,
                handles: before.handles,
            }),
            None => None,
        };
        Ok(Self { is_version2: version == 2, present, before_request, control })
    }
}
