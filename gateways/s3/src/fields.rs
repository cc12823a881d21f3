//! The values that only S3 gives an object, and the headers in which each is stored.

use onefold_authz::s3::Account;
use onefold_authz::s3::acl::Grants;
use onefold_files::Attributes;
use onefold_files::attributes::{Field, HasHeaders, Value, names};

use crate::checksums::{ALGORITHM_HEADER, Algorithm, ChecksumKind, TYPE_HEADER};
use crate::parts::PartChecksums;

/// The account that owns an object, if that is not the bucket's.
pub(crate) struct ObjectOwner(pub(crate) Account);

impl Value<1> for ObjectOwner {
    const HEADERS: [&'static str; 1] = [names::OWNER];

    fn decode([name]: [&str; 1]) -> Option<Self> {
        Account::named(name).ok().map(Self)
    }

    fn encode(self) -> [String; 1] {
        [self.0.name().to_owned()]
    }
}

/// The ACL of an object, if it says more than that the owner has every right.
pub(crate) struct ObjectAcl(pub(crate) Grants);

impl ObjectAcl {
    /// What has to be stored of the grants on an object with this owner.
    pub(crate) fn new(grants: Grants, owner: &Account) -> Option<Self> {
        (grants != Grants::of_owner(owner)).then_some(Self(grants))
    }
}

impl Value<1> for ObjectAcl {
    const HEADERS: [&'static str; 1] = [names::ACL];

    fn decode([text]: [&str; 1]) -> Option<Self> {
        Grants::parse(text).map(Self)
    }

    fn encode(self) -> [String; 1] {
        [self.0.to_string()]
    }
}

impl Value<1> for ChecksumKind {
    const HEADERS: [&'static str; 1] = [TYPE_HEADER];

    fn decode([name]: [&str; 1]) -> Option<Self> {
        Self::from_name(name)
    }

    fn encode(self) -> [String; 1] {
        [self.name().to_owned()]
    }
}

/// The checksum that the object of an upload is to have.
#[derive(Clone, Copy)]
pub(crate) struct UploadChecksum {
    pub(crate) algorithm: Algorithm,
    pub(crate) kind: ChecksumKind,
}

impl Value<2> for UploadChecksum {
    const HEADERS: [&'static str; 2] = [ALGORITHM_HEADER, TYPE_HEADER];

    fn decode([algorithm, kind]: [&str; 2]) -> Option<Self> {
        Some(Self {
            algorithm: Algorithm::from_name(algorithm)?,
            kind: ChecksumKind::from_name(kind)?,
        })
    }

    fn encode(self) -> [String; 2] {
        [self.algorithm.name().to_owned(), self.kind.name().to_owned()]
    }
}

/// The checksum of an object or a part. Its algorithm chooses its header.
pub(crate) fn checksum(holder: &impl HasHeaders) -> Option<(Algorithm, String)> {
    let mut headers = holder.stored().iter();
    headers.find_map(|(name, value)| Some((Algorithm::of_header(name)?, value.clone())))
}

/// The checksum of a part, if it is of this algorithm.
pub(crate) fn checksum_by(algorithm: Algorithm, holder: &impl HasHeaders) -> Option<&str> {
    holder.stored().get(algorithm.header()).map(String::as_str)
}

/// Gives an object or a part its checksum.
pub(crate) fn store_checksum(checksum: &(Algorithm, String), holder: &mut impl HasHeaders) {
    let (algorithm, value) = checksum;
    holder.stored_mut().insert(algorithm.header().to_owned(), value.clone());
}

/// Gives an object a checksum of all its bytes, or none, in place of its former one and those of its parts.
pub(crate) fn replace_checksum(attributes: &mut Attributes, new: Option<(Algorithm, String)>) {
    attributes.remove(Field::Checksum);
    PartChecksums::replace(None, attributes);
    if let Some(checksum) = new {
        store_checksum(&checksum, attributes);
        ChecksumKind::FullObject.store(attributes);
    }
}
