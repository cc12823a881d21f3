//! The verbs that say what there is.

use std::cmp::Reverse;

use anyhow::{bail, ensure};

use super::Shell;
use super::item::Item;
use crate::output::{plain, time_in_utc};

/// Scripts count on columns for these, though files have neither here.
const REPLICAS: u64 = 3;
const GROUP: &str = "supergroup";

impl Shell<'_> {
    pub(super) async fn test(&self) -> anyhow::Result<bool> {
        let items = self.matches(self.call.paths[0]).await?;
        Ok(!items.is_empty()
            && items.iter().all(|item| match self.call.flags[0] {
                "-d" => item.is_folder(),
                "-f" => !item.is_folder(),
                "-s" => item.size > 0,
                "-z" => item.size == 0,
                _ => true,
            }))
    }

    pub(super) async fn list(&self, item: Item) -> anyhow::Result<()> {
        if !item.is_folder() || self.call.has("-d") {
            println!("{}", self.line(&item));
            return Ok(());
        }
        let mut stack = self.last_first(&item).await?;
        if !stack.is_empty() && !self.call.has("-R") && !self.call.has("-C") {
            println!("Found {} items", stack.len());
        }
        while let Some(item) = stack.pop() {
            println!("{}", self.line(&item));
            if item.is_folder() && self.call.has("-R") {
                stack.extend(self.last_first(&item).await?);
            }
        }
        Ok(())
    }

    async fn last_first(&self, folder: &Item) -> anyhow::Result<Vec<Item>> {
        let mut items = self.children(folder).await?;
        let by_time = self.call.has("-t");
        let folders = items.iter().filter(|it| it.is_folder()).count();
        ensure!(!by_time || folders < 2, "`{}': folders have no time to sort by", folder.shown);
        if by_time || self.call.has("-S") {
            items.sort_by_key(|it| Reverse(if by_time { it.modified_ms } else { it.size }));
        }
        if !self.call.has("-r") {
            items.reverse();
        }
        Ok(items)
    }

    fn line(&self, item: &Item) -> String {
        let path = plain(item.shown.clone());
        if self.call.has("-C") {
            return path;
        }
        let mode = if item.is_folder() {
            "drwxr-xr-x   -".to_owned()
        } else {
            format!("-rw-r--r--   {REPLICAS}")
        };
        let (user, size, time) =
            (&self.home.user, self.size(item.size), time_in_utc(item.modified_ms));
        format!("{mode} {user} {GROUP} {size:>10} {time:.16} {path}")
    }

    fn size(&self, bytes: u64) -> String {
        let power = bytes.max(1).ilog(1024);
        if power == 0 || !self.call.has("-h") {
            return bytes.to_string();
        }
        let (unit, prefix) = (1024_u64.pow(power), char::from(b" KMGTPE"[power as usize]));
        let decimals = usize::from(!bytes.is_multiple_of(unit));
        format!("{:.decimals$} {prefix}", bytes as f64 / unit as f64)
    }

    pub(super) async fn sizes(&self, item: Item) -> anyhow::Result<()> {
        for item in if self.call.has("-s") { vec![item] } else { self.content(item).await? } {
            let bytes = if item.is_folder() {
                self.native.totals(item.path()?).await?.bytes
            } else {
                item.size
            };
            println!(
                "{}  {}  {}",
                self.size(bytes),
                self.size(bytes * REPLICAS),
                plain(item.shown)
            );
        }
        Ok(())
    }

    pub(super) async fn count(&self, item: Item) -> anyhow::Result<()> {
        let (shown, mut stack) = (plain(item.shown.clone()), vec![item]);
        let (mut folders, mut files, mut bytes) = (0_u64, 0_u64, 0);
        while let Some(item) = stack.pop() {
            if item.is_folder() {
                folders += 1;
                stack.extend(self.children(&item).await?);
            } else {
                (files, bytes) = (files + 1, bytes + item.size);
            }
        }
        println!("{folders:>12} {files:>12} {:>18} {shown}", self.size(bytes));
        Ok(())
    }

    pub(super) fn stat(&self, item: &Item) -> anyhow::Result<()> {
        let (mut line, mut format) = (String::new(), self.call.operand.chars());
        while let Some(character) = format.next() {
            line += &match (character == '%').then(|| format.next()).flatten() {
                None | Some('%') => character.to_string(),
                Some('b') => item.size.to_string(),
                Some('F') => if item.is_folder() { "directory" } else { "regular file" }.to_owned(),
                Some('n') => plain(item.name().to_owned()),
                Some('y') => time_in_utc(item.modified_ms),
                Some('Y') => item.modified_ms.to_string(),
                Some(other) => bail!("%{other} is not supported; there are %b, %F, %n, %y and %Y"),
            };
        }
        println!("{line}");
        Ok(())
    }
}
