//! Paths as scripts for Hadoop and Spark write them: with a scheme, doubled slashes, or several in one.

pub use onefold_transfer::paths::{split_scheme, without_scheme};
use onefold_transfer::patterns::alternatives;

/// The path of this machine that a `file:` URI names.
pub fn local(text: &str) -> Option<&str> {
    let path = text.strip_prefix("file:").filter(|path| path.starts_with('/'))?;
    Some(path.strip_prefix("//").unwrap_or(path))
}

/// An absolute path without `.`, `..` and empty names, as Hadoop reads it.
pub fn normalized(path: &str) -> String {
    let mut names = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            name => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}

/// The paths of a list with commas, which mean something else within braces.
pub fn split_list(list: &str) -> Vec<&str> {
    let mut depth = 0;
    let is_separator = |character| {
        depth += i32::from(character == '{') - i32::from(character == '}');
        character == ',' && depth <= 0
    };
    list.split(is_separator).filter(|path| !path.is_empty()).collect()
}

/// A path for each alternative if braces reach over several names, as in `{2025/12,2026/01}`.
pub fn spread_braces(path: &str) -> anyhow::Result<Vec<String>> {
    let mut insides = path.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    if path.starts_with("/{") || insides.any(|inside| inside.contains('/')) {
        Ok(alternatives(path)?)
    } else {
        Ok(vec![path.to_owned()])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_means_the_same_file() {
        for uri in
            ["s3://b/k", "s3a://b/k", "hdfs:///b/k", "hdfs:/b/k", "hdfs://nn:8020/b/k", "/b/k"]
        {
            assert_eq!(without_scheme(uri), "/b/k", "{uri}");
        }
        assert_eq!(without_scheme("/b/hdfs://k"), "/b/hdfs://k");
        assert_eq!(normalized("/b//x/.././k/"), "/b/k");
    }

    #[test]
    fn lists_and_braces_stand_for_several_paths() {
        assert_eq!(split_list("/a/{x,y},/b,"), ["/a/{x,y}", "/b"]);
        assert_eq!(spread_braces("/a/{x/1,y/2}").unwrap(), ["/a/x/1", "/a/y/2"]);
        assert_eq!(spread_braces("/a/{x,y}/1").unwrap(), ["/a/{x,y}/1"]);
    }
}
