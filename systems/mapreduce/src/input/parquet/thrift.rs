//! A look at a footer or a page header (Thrift's compact protocol) before the `parquet` crate decodes it. The
//! crate allocates the sizes and recurses to the depth that a file states, which would abort the node.

/// Most levels of Thrift's own structures, and of a schema.
const DEPTH_MAX: usize = 100;

const STRUCT: u8 = 12;

/// What the header of a page says of its size.
#[derive(Default)]
pub(super) struct PageSize {
    pub(super) header_bytes: usize,
    pub(super) stored_bytes: u64,
    pub(super) plain_bytes: u64,
    /// What precedes the compressed part, in a page of version 2.
    pub(super) level_bytes: u64,
    /// Its number of values, if it is a dictionary.
    pub(super) dictionary: Option<u64>,
}

/// `None` unless the bytes begin with a whole header.
pub(super) fn page_size(bytes: &[u8]) -> Option<PageSize> {
    let (mut size, mut levels) = (PageSize::default(), [0; 2]);
    size.header_bytes = scan(bytes, &mut |path, number| {
        let count = || u32::try_from(number?).ok().map(u64::from);
        match path {
            [2] => size.plain_bytes = count()?,
            [3] => size.stored_bytes = count()?,
            [7, 1] => size.dictionary = Some(count()?),
            [8, field @ (5 | 6)] => levels[*field as usize - 5] = count()?,
            _ => {}
        }
        Some(())
    })?;
    Some(PageSize { level_bytes: levels.iter().sum(), ..size })
}

/// Whether a footer is whole, and its schema a tree of bounded depth.
pub(super) fn is_footer(bytes: &[u8]) -> bool {
    // For each open group of the schema, the children that are still to come.
    let (mut open, mut children) = (Vec::<i64>::new(), 0);
    let scanned = scan(bytes, &mut |path, number| {
        match (path, number) {
            ([2, 5], Some(count)) => children = count,
            ([2], None) => {
                if let Some(left) = open.last_mut() {
                    *left -= 1;
                }
                open.push(std::mem::take(&mut children));
                while open.pop_if(|left| *left == 0).is_some() {}
            }
            _ => {}
        }
        (children >= 0 && open.len() <= DEPTH_MAX).then_some(())
    });
    scanned.is_some() && open.is_empty()
}

/// Gets each integer, and `None` at the end of each struct, with the numbers of the fields that lead there.
type Visit<'a> = &'a mut dyn FnMut(&[i64], Option<i64>) -> Option<()>;

/// The length of the struct that the bytes begin with.
fn scan(bytes: &[u8], visit: Visit<'_>) -> Option<usize> {
    let mut scanner = Scanner { rest: bytes, path: Vec::new(), visit };
    scanner.value(STRUCT, DEPTH_MAX)?;
    Some(bytes.len() - scanner.rest.len())
}

struct Scanner<'a> {
    rest: &'a [u8],
    path: Vec<i64>,
    visit: Visit<'a>,
}

impl Scanner<'_> {
    fn value(&mut self, kind: u8, depth_left: usize) -> Option<()> {
        let depth_left = depth_left.checked_sub(1)?;
        match kind {
            // A boolean in a list, or a byte.
            1..=3 => self.skip(1),
            4..=6 => self.signed().and_then(|number| (self.visit)(&self.path, Some(number))),
            // A double; a string.
            7 => self.skip(8),
            8 => self.unsigned().and_then(|bytes| self.skip(bytes)),
            // A list or a set.
            9 | 10 => {
                let head = self.byte()?;
                let count = if head >> 4 == 15 { self.unsigned()? } else { u64::from(head >> 4) };
                (0..count).try_for_each(|_| self.value(head & 15, depth_left))
            }
            STRUCT => self.fields(depth_left),
            _ => None,
        }
    }

    fn fields(&mut self, depth_left: usize) -> Option<()> {
        let mut field = 0_i16;
        loop {
            let head = self.byte()?;
            field = match head {
                0 => return (self.visit)(&self.path, None),
                1..16 => self.signed()?.try_into().ok()?,
                _ => field.checked_add((head >> 4).into())?,
            };
            // A boolean's value is its kind.
            if !matches!(head & 15, 1 | 2) {
                self.path.push(field.into());
                self.value(head & 15, depth_left)?;
                self.path.pop();
            }
        }
    }

    fn byte(&mut self) -> Option<u8> {
        self.rest.split_off_first().copied()
    }

    fn skip(&mut self, bytes: u64) -> Option<()> {
        self.rest.split_off(..usize::try_from(bytes).ok()?).map(drop)
    }

    fn unsigned(&mut self) -> Option<u64> {
        // Postcard's integers are the same varints.
        let (number, rest) = postcard::take_from_bytes(self.rest).ok()?;
        self.rest = rest;
        Some(number)
    }

    fn signed(&mut self) -> Option<i64> {
        self.unsigned().map(|zigzag| (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_has_a_bounded_depth_and_the_children_that_it_states() {
        let footer = |groups: u8, children: u8| {
            [&[0x29, 0xfc, groups + 1][..], &[0x55, 2 * children, 0].repeat(groups.into()), &[0, 0]]
                .concat()
        };
        assert!(is_footer(&footer(100, 1)));
        assert!(!is_footer(&footer(101, 1)) && !is_footer(&footer(1, 2)));
    }
}
