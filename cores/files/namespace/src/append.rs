//! Files that grow and change: records appended by many at once, and ranges written anew.
//!
//! The bytes lie in chunks before their command comes, so an append is one small command, and the
//! order of the commands is the order of the records: the same for all readers, without gaps, and
//! each record once, since the command is carried out once (GFS section 3.3, without its padding and
//! its duplicates).

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use onefold_files_api::attributes::Operation;
use onefold_files_api::content::{Content, Extent};
use onefold_files_api::{
    Appended, CreateOptions, FileInfo, FilesError, RecordPage, Versioning, limits, sectors,
    validate_key,
};
use onefold_table_core::{KeyRange, Order, TableError, View};

use super::command::Reply;
use super::files::{check_attributes, check_size, invalid, precondition_failed};
use super::keys;
use super::records::{Boundaries, FileRecord, RecordRun, SharedId, corrupt, decode, encode};
use super::state::{Applied, Change};
use super::tree::no_such_key;

/// Records whose boundaries share a row, if they were appended one after the other.
const RECORDS_A_ROW: usize = 64;

fn check_plain(file: &FileRecord) -> Result<(), FilesError> {
    if file.info.attributes.is_encrypted() {
        return Err(invalid("the file was encrypted meanwhile; try again"));
    }
    Ok(())
}

pub(super) fn check_offset(
    (bucket, key): (&str, &str),
    file: &FileRecord,
    offset: Option<u64>,
) -> Result<(), FilesError> {
    let size = file.info.size;
    let Some(asked) = offset.filter(|asked| *asked != size) else { return Ok(()) };
    Err(FilesError::WrongOffset { bucket: bucket.to_owned(), key: key.to_owned(), asked, size })
}

/// Zeros of any number.
fn zeros(mut bytes: u64) -> Vec<Extent> {
    let mut extents = Vec::new();
    while bytes > 0 {
        let length = u32::try_from(bytes).unwrap_or(u32::MAX);
        extents.push(Extent::zeros(length));
        bytes -= u64::from(length);
    }
    extents
}

/// The records of a file from one on, at most `limit`.
pub(super) fn records(
    view: &dyn View,
    (runs, size): (&[RecordRun], u64),
    from: u64,
    limit: usize,
) -> Result<RecordPage, TableError> {
    let total = runs.last().map_or(0, |run| run.end);
    let identity = runs.first().map_or(0, |run| run.identity());
    let lengths = Vec::new();
    let mut page = RecordPage { first: from.min(total), offset: size, lengths, total, identity };
    while page.lengths.len() < limit {
        let next = page.first + page.lengths.len() as u64;
        let Some(run) = runs.iter().find(|run| next < run.end) else { break };
        // The last row that does not begin behind it.
        let rows = KeyRange::prefix(&keys::run(run.id));
        let rows = KeyRange {
            end: core::ops::Bound::Included(keys::boundaries(run.id, next).into()),
            ..rows
        };
        let row = view.scan(rows, Order::Descending).next().transpose()?;
        let (key, value) = row.ok_or_else(|| corrupt("records", "boundaries are missing"))?;
        let first = keys::parse_boundaries(&key).ok_or_else(|| corrupt("records", "short key"))?;
        let Boundaries { offset, lengths } = decode("records", &value)?;
        let skipped = (next - first) as usize;
        let (before, rest) = lengths
            .split_at_checked(skipped)
            .filter(|(_, rest)| !rest.is_empty())
            .ok_or_else(|| corrupt("records", "boundaries are missing"))?;
        if page.lengths.is_empty() {
            page.offset = offset + before.iter().sum::<u64>();
        }
        // A run may go on behind what this file has of it.
        let own = usize::try_from(run.end - next).unwrap_or(usize::MAX);
        page.lengths.extend(rest.iter().take(own.min(limit - page.lengths.len())));
    }
    Ok(page)
}

impl Change<'_> {
    pub(super) fn append(
        &mut self,
        path: (&str, &str),
        extents: Vec<Extent>,
        lengths: Vec<u64>,
        options: CreateOptions,
        offset: Option<u64>,
    ) -> Applied<Reply> {
        let (bucket, key) = path;
        validate_key(key)?;
        let content = Content::in_chunks(extents);
        let is_good = !lengths.is_empty()
            && lengths.len() <= limits::APPEND_RECORDS_MAX
            && lengths.iter().sum::<u64>() == content.size()
            && content.extents.iter().all(|extent| !extent.is_zeros());
        if !is_good || key.ends_with('/') {
            return Err(
                invalid("the records do not fit their bytes, or the key is a folder's").into()
            );
        }
        self.check_no_versions(bucket)?;
        let mut file = self.file_to_append(path, options)?;
        check_plain(&file)?;
        check_offset(path, &file, offset)?;
        for extent in content.extents {
            let is_joined = file.content.push(extent);
            self.chunks().reference_extent(&extent, is_joined)?;
        }
        self.enter_appended(path, file, lengths)
    }

    /// Takes a file out of the tree, or makes an empty one.
    pub(super) fn file_to_append(
        &mut self,
        path: (&str, &str),
        options: CreateOptions,
    ) -> Applied<FileRecord> {
        self.check_target(path, &[&options.condition])?;
        if let Some(file) = self.take_file(path.0, path.1)? {
            return Ok(file);
        }
        check_attributes(&options.attributes)?;
        let attributes = options.attributes;
        let info = FileInfo { size: 0, etag: String::new(), modified: self.time, attributes };
        Ok(FileRecord::new(info, Content::default()))
    }

    /// Enters a file whose content has grown by records of these lengths.
    pub(super) fn enter_appended(
        &mut self,
        (bucket, key): (&str, &str),
        file: FileRecord,
        lengths: Vec<u64>,
    ) -> Applied<Reply> {
        let FileRecord { mut info, content: whole, mut records } = file;
        if records.is_empty() && info.size > 0 {
            // What was written as a whole counts as one record.
            self.add_records(&mut records, 0, vec![info.size])?;
        }
        let first = records.last().map_or(0, |run| run.end);
        let answer_offset = info.size;
        self.add_records(&mut records, info.size, lengths)?;
        self.posix().note_edit(bucket, key, &mut info)?;
        info.size = sectors::file_size(&info.attributes, &whole);
        info.modified = self.time;
        info.attributes.keep_for(Operation::Append);
        info.etag = self.changed_etag(records.last().map_or(0, |run| run.end));
        check_size(&whole)?;
        let appended = Appended {
            first,
            offset: answer_offset,
            size: info.size,
            etag: info.etag.clone(),
            modified: info.modified,
        };
        self.enter_file(bucket, key, FileRecord { info, content: whole, records })?;
        Ok(Reply::Appended(appended))
    }

    /// Notes where records end that begin at this offset.
    pub(super) fn add_records(
        &mut self,
        records: &mut Vec<RecordRun>,
        offset: u64,
        lengths: Vec<u64>,
    ) -> Applied<()> {
        let first = records.last().map_or(0, |run| run.end);
        // A run that a snapshot or a copy has too may go on there in another way.
        let is_exclusive = match records.last() {
            Some(run) => self.is_exclusive(run.id)?,
            None => false,
        };
        if !is_exclusive {
            let id = SharedId(self.next_id());
            records.push(RecordRun { id, end: first, last_row: first });
        }
        let run = records.last_mut().expect("there is one now");
        let count = lengths.len() as u64;
        let last = match run.end > run.last_row {
            true => self.table.get(&keys::boundaries(run.id, run.last_row))?,
            false => None,
        };
        let last: Option<Boundaries> = last.map(|row| decode("records", &row)).transpose()?;
        let row = match last.filter(|last| last.lengths.len() + lengths.len() <= RECORDS_A_ROW) {
            Some(last) => Boundaries { lengths: [last.lengths, lengths].concat(), ..last },
            None => {
                run.last_row = first;
                Boundaries { offset, lengths }
            }
        };
        run.end += count;
        self.table.put(keys::boundaries(run.id, run.last_row), encode(&row));
        Ok(())
    }

    pub(super) fn check_no_versions(&self, bucket: &str) -> Applied<()> {
        if self.bucket(bucket)?.versioning == Versioning::Never {
            return Ok(());
        }
        let reason = "files of a bucket with versions do not change; write the file anew";
        Err(invalid(reason).into())
    }

    /// An ETag for bytes that nobody has hashed: like those of multipart uploads it says by its dash
    /// that it is no MD5. No two changes get the same.
    pub(super) fn changed_etag(&mut self, records: u64) -> String {
        format!("{:032x}-{records}", self.next_global_id())
    }

    pub(super) fn write_at(
        &mut self,
        path: (&str, &str),
        offset: u64,
        extents: Vec<Extent>,
        etag: Option<&str>,
    ) -> Applied<Reply> {
        let length: u64 = extents.iter().map(|extent| u64::from(extent.length)).sum();
        let end = offset.checked_add(length).filter(|end| *end <= limits::FILE_BYTES_MAX);
        let end = end.ok_or_else(|| invalid("a file does not reach so far"))?;
        let checks_any_etag = self.is_at_level_4();
        self.change_file(path, |file| {
            let (inline, size) = (file.content.inline.len() as u64, file.info.size);
            let is_known = etag == Some(file.info.etag.as_str());
            // The extents repeat bytes that the writer has read from the record, even if they have left it since.
            let is_stale = checks_any_etag && etag.is_some() && !is_known;
            if is_stale || offset < inline && (end < inline || !is_known) {
                return Err(precondition_failed(path.0, path.1, "it was changed meanwhile"));
            }
            let filled = [zeros(offset.saturating_sub(size)), extents].concat();
            Ok((offset.min(size)..end.min(size), filled))
        })
    }

    pub(super) fn truncate(&mut self, path: (&str, &str), size: u64) -> Applied<Reply> {
        if size > limits::FILE_BYTES_MAX {
            return Err(invalid("a file cannot be so large").into());
        }
        self.change_file(path, |file| {
            let before = file.info.size;
            Ok((size.min(before)..before, zeros(size.saturating_sub(before))))
        })
    }

    /// Replaces a range of a file by other extents.
    fn change_file(
        &mut self,
        path: (&str, &str),
        change: impl FnOnce(&FileRecord) -> Result<(Range<u64>, Vec<Extent>), FilesError>,
    ) -> Applied<Reply> {
        let (bucket, key) = path;
        self.check_no_versions(bucket)?;
        let mut file = self.take_file(bucket, key)?.ok_or_else(|| no_such_key(bucket, key))?;
        check_plain(&file)?;
        let (range, extents) = change(&file)?;
        file.content = self.replace_range(file.content, range, extents)?;
        self.enter_changed(path, file)
    }

    /// Enters a file whose content has changed in another way.
    pub(super) fn enter_changed(
        &mut self,
        (bucket, key): (&str, &str),
        file: FileRecord,
    ) -> Applied<Reply> {
        let FileRecord { mut info, content, mut records } = file;
        let size = sectors::file_size(&info.attributes, &content);
        let before = core::mem::replace(&mut info.size, size);
        self.fit_records(&mut records, before, info.size)?;
        self.posix().note_edit(bucket, key, &mut info)?;
        info.modified = self.time;
        info.attributes.keep_for(Operation::Append);
        info.etag = self.changed_etag(1);
        check_size(&content)?;
        self.enter_file(bucket, key, FileRecord { info: info.clone(), content, records })?;
        Ok(Reply::File(info))
    }

    /// Has the records of a file, if it has any, cover its new size.
    pub(super) fn fit_records(
        &mut self,
        records: &mut Vec<RecordRun>,
        before: u64,
        size: u64,
    ) -> Applied<()> {
        if records.is_empty() || size == before {
            Ok(())
        } else if size > before {
            self.add_records(records, before, vec![size - before])
        } else {
            self.cut_records(records, before, size)
        }
    }

    /// Lets go of the records behind a size that is less than before; one that reaches across it ends
    /// there.
    fn cut_records(&mut self, runs: &mut Vec<RecordRun>, before: u64, size: u64) -> Applied<()> {
        // Records that stay whole, and the first one that may not.
        let (mut whole, mut cut) = (0, runs.last().map_or(0, |run| run.end));
        let mut offset = 0;
        while whole < cut {
            let middle = whole + (cut - whole) / 2;
            let page = records(&self.table, (runs, before), middle, 1)?;
            let end = page.offset + page.lengths.iter().sum::<u64>();
            if end <= size {
                (whole, offset) = (middle + 1, end);
            } else {
                cut = middle;
            }
        }
        while let Some(last) = runs.pop() {
            let start = runs.last().map_or(0, |run| run.end);
            // The first one tells this file from others, as long as something of it is left.
            if start < whole || (runs.is_empty() && size > 0) {
                runs.push(RecordRun { end: last.end.min(whole), ..last });
                break;
            }
            self.release(last.id)?;
        }
        if !self.cut_last_row(runs)? {
            // It has rows of records that are gone here: what comes next goes elsewhere.
            runs.push(RecordRun { id: SharedId(self.next_id()), end: whole, last_row: whole });
        }
        if offset < size {
            self.add_records(runs, offset, vec![size - offset])?;
        }
        Ok(())
    }

    /// Removes the boundaries behind the end of the last run, if they are all in its last row and this
    /// file's alone; says whether there are none now.
    fn cut_last_row(&mut self, runs: &[RecordRun]) -> Applied<bool> {
        let Some(run) = runs.last().filter(|run| run.end >= run.last_row) else { return Ok(false) };
        if !self.is_exclusive(run.id)? {
            return Ok(false);
        }
        let key = keys::boundaries(run.id, run.last_row);
        if let Some(row) = self.table.get(&key)? {
            let mut row: Boundaries = decode("records", &row)?;
            row.lengths.truncate((run.end - run.last_row) as usize);
            match row.lengths.is_empty() {
                true => self.table.delete(key),
                false => self.table.put(key, encode(&row)),
            }
        }
        Ok(true)
    }

    /// The content with other extents in the place of a range; references follow.
    fn replace_range(
        &mut self,
        content: Content,
        range: Range<u64>,
        extents: Vec<Extent>,
    ) -> Applied<Content> {
        let inline = content.inline.len() as u64;
        let kept = range.start.min(inline) as usize;
        let mut next = Content::inline(content.inline.slice(..kept));
        let (mut before, mut after) = (Vec::new(), Vec::new());
        let mut start = inline;
        for extent in content.extents {
            let end = start + u64::from(extent.length);
            let cut = |from: u64, to: u64| {
                let offset = match extent.is_zeros() {
                    true => 0,
                    false => extent.offset + (from - start) as u32,
                };
                Extent { offset, length: (to - from) as u32, ..extent }
            };
            let head = (start < range.start).then(|| cut(start, end.min(range.start)));
            let tail = (end > range.end).then(|| cut(start.max(range.end), end));
            let is_whole = head == Some(extent) || tail == Some(extent);
            if !is_whole {
                for part in head.iter().chain(&tail) {
                    self.chunks().reference_extent(part, false)?;
                }
                self.chunks().unreference_extent(&extent)?;
            }
            before.extend(head);
            after.extend(tail);
            start = end;
        }
        for extent in &extents {
            self.chunks().reference_extent(extent, false)?;
        }
        next.extents = [before, extents, after].concat();
        Ok(next)
    }
}
