//! The encoding of a ring, for the disk, clients and peers.
//!
//! `format u8 | epoch u64 | Q u32 | N u8 | members u16 | (id 16, weight u32, name, zone)* | owners u16 * Q | checksum`.
//! Numbers are big-endian, and names have a length byte. The checksum is the first 8 bytes of the MD5 of everything
//! before it. Decoding accepts only a ring that passes [`Ring::check`], and never panics.

use dynamo_byte_reader::{Reader, Unreadable};
use md5::{Digest, Md5};

use crate::{
    error::RingError,
    id::NodeId,
    position::PartitionCount,
    ring::{Member, Ring},
};

/// The format of a ring that is written, and the newest that is read. It is the first byte.
pub const FORMAT: u8 = 1;
pub(crate) const CHECKSUM_BYTES: usize = 8;

impl Ring {
    /// The ring as bytes, for the disk and for clients, which then find coordinators themselves (§6.4). It takes two
    /// bytes a partition, and some 25 bytes and the names for each member. Equal rings have equal bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![FORMAT];
        out.extend_from_slice(&self.epoch().to_be_bytes());
        out.extend_from_slice(&self.partitions().get().to_be_bytes());
        out.push(self.n());
        out.extend_from_slice(&(self.members().len() as u16).to_be_bytes());
        for member in self.members() {
            put_member(&mut out, member);
        }
        for owner in self.owners() {
            out.extend_from_slice(&owner.to_be_bytes());
        }
        with_checksum(out)
    }

    /// Reads a ring. Never panics, whatever the bytes.
    ///
    /// ```
    /// # use dynamo_ring::{Member, NodeId, PartitionCount, Ring, RingError};
    /// # let id = NodeId::initial("shop", "a");
    /// # let alone = Member { id, name: "a".to_owned(), zone: "z".to_owned(), weight: 1 };
    /// # let ring = Ring::bootstrap(3, PartitionCount::try_from(8)?, vec![alone])?;
    /// let mut bytes = ring.encode();
    /// assert_eq!(Ring::decode(&bytes), Ok(ring));
    /// bytes[9] ^= 1;
    /// assert!(matches!(Ring::decode(&bytes), Err(RingError::Malformed(_))));
    /// # Ok::<(), RingError>(())
    /// ```
    ///
    /// # Errors
    /// - [`RingError::NewerFormat`]: a newer version wrote it.
    /// - [`RingError::Malformed`]: the bytes are cut short, damaged, or go on after the end.
    /// - Any other error: the bytes are undamaged but hold no valid ring, as for [`Ring::bootstrap`] and
    ///   [`Ring::check`].
    pub fn decode(bytes: &[u8]) -> Result<Ring, RingError> {
        match bytes.first() {
            Some(&found) if found > FORMAT => return Err(RingError::NewerFormat { found, known: FORMAT }),
            Some(&FORMAT) if bytes.len() > CHECKSUM_BYTES => {}
            Some(&FORMAT) | None => return Err(RingError::Malformed("too short")),
            Some(_) => return Err(RingError::Malformed("of no format")),
        }
        let (body, stored_checksum) = bytes.split_at(bytes.len() - CHECKSUM_BYTES);
        if checksum(body) != stored_checksum {
            return Err(RingError::Malformed("its check does not fit"));
        }

        let mut input = Reader::<RingError>::new(&body[1..]);
        let epoch = input.u64()?;
        let partitions = PartitionCount::try_from(input.u32()?)?;
        let [n] = input.array()?;
        let member_count = input.u16()?;
        let members = (0..member_count).map(|_| read_member(&mut input)).collect::<Result<Vec<_>, _>>()?;
        let owners = (0..partitions.get()).map(|_| input.u16()).collect::<Result<Vec<_>, _>>()?;
        input.end()?;
        Ring::from_parts(epoch, partitions, n, members, owners)
    }
}

pub(crate) fn put_member(out: &mut Vec<u8>, Member { id, name, zone, weight }: &Member) {
    out.extend_from_slice(&id.0.to_be_bytes());
    out.extend_from_slice(&weight.to_be_bytes());
    for text in [name, zone] {
        out.push(text.len() as u8);
        out.extend_from_slice(text.as_bytes());
    }
}

pub(crate) fn checksum(body: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let digest: [u8; 16] = Md5::digest(body).into();
    digest[..CHECKSUM_BYTES].try_into().expect("the checksum is shorter than the digest")
}

pub(crate) fn with_checksum(mut body: Vec<u8>) -> Vec<u8> {
    let checksum = checksum(&body);
    body.extend_from_slice(&checksum);
    body
}

pub(crate) fn read_member<E: From<Unreadable>>(input: &mut Reader<'_, E>) -> Result<Member, E> {
    let id = NodeId(input.u128()?);
    let weight = input.u32()?;
    let name = read_name(input)?;
    let zone = read_name(input)?;
    Ok(Member { id, name, zone, weight })
}

fn read_name<E: From<Unreadable>>(input: &mut Reader<'_, E>) -> Result<String, E> {
    let length = input.u8()?;
    let bytes = input.take(length.into())?;
    String::from_utf8(bytes.to_vec()).map_err(|_| E::from(Unreadable::NotCanonical("a name that is no text")))
}

impl From<Unreadable> for RingError {
    fn from(unreadable: Unreadable) -> Self {
        Self::Malformed(unreadable.why())
    }
}
