//! Content types for files whose writer names none.

use crate::Attributes;
use crate::mount::mode;
use crate::posix::kind_of;

const BY_EXTENSION: &[(&str, &str)] = &[
    ("7z", "application/x-7z-compressed"),
    ("aac", "audio/aac"),
    ("avif", "image/avif"),
    ("bmp", "image/bmp"),
    ("bz2", "application/x-bzip2"),
    ("css", "text/css"),
    ("csv", "text/csv"),
    ("docx", "application/vnd.openxmlformats-officedocument.wordprocessingml.document"),
    ("epub", "application/epub+zip"),
    ("flac", "audio/flac"),
    ("gif", "image/gif"),
    ("gz", "application/gzip"),
    ("htm", "text/html"),
    ("html", "text/html"),
    ("ico", "image/vnd.microsoft.icon"),
    ("ics", "text/calendar"),
    ("jar", "application/java-archive"),
    ("jpeg", "image/jpeg"),
    ("jpg", "image/jpeg"),
    ("js", "text/javascript"),
    ("json", "application/json"),
    ("jsonl", "application/x-ndjson"),
    ("log", "text/plain"),
    ("m3u8", "application/vnd.apple.mpegurl"),
    ("m4a", "audio/mp4"),
    ("md", "text/markdown"),
    ("mjs", "text/javascript"),
    ("mkv", "video/x-matroska"),
    ("mov", "video/quicktime"),
    ("mp3", "audio/mpeg"),
    ("mp4", "video/mp4"),
    ("ndjson", "application/x-ndjson"),
    ("ogg", "audio/ogg"),
    ("otf", "font/otf"),
    ("parquet", "application/vnd.apache.parquet"),
    ("pdf", "application/pdf"),
    ("png", "image/png"),
    ("pptx", "application/vnd.openxmlformats-officedocument.presentationml.presentation"),
    ("svg", "image/svg+xml"),
    ("tar", "application/x-tar"),
    ("tgz", "application/gzip"),
    ("tif", "image/tiff"),
    ("tiff", "image/tiff"),
    ("toml", "application/toml"),
    ("tsv", "text/tab-separated-values"),
    ("ttf", "font/ttf"),
    ("txt", "text/plain"),
    ("wasm", "application/wasm"),
    ("wav", "audio/wav"),
    ("webm", "video/webm"),
    ("webmanifest", "application/manifest+json"),
    ("webp", "image/webp"),
    ("woff", "font/woff"),
    ("woff2", "font/woff2"),
    ("xhtml", "application/xhtml+xml"),
    ("xlsx", "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
    ("xml", "application/xml"),
    ("xz", "application/x-xz"),
    ("yaml", "application/yaml"),
    ("yml", "application/yaml"),
    ("zip", "application/zip"),
    ("zst", "application/zstd"),
];

/// The type that a key's extension stands for, in upper or lower case.
pub fn by_extension(key: &str) -> Option<&'static str> {
    let (_, extension) = key.rsplit_once('.')?;
    let (_, content_type) =
        BY_EXTENSION.iter().find(|(known, _)| known.eq_ignore_ascii_case(extension))?;
    Some(*content_type)
}

/// The type of a stored file. That of a mount's file follows from its present name, since programs write under a
/// temporary name and then rename.
pub fn of_file<'a>(key: &str, attributes: &'a Attributes) -> Option<&'a str> {
    if attributes.content_type.is_none() && kind_of(attributes) == Some(mode::FILE) {
        return by_extension(key);
    }
    attributes.content_type.as_deref()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::posix::example;

    #[test]
    fn the_last_extension_of_the_name_counts() {
        assert_eq!(by_extension("site/Index.HTML"), Some("text/html"));
        assert_eq!(by_extension("a.csv.gz"), Some("application/gzip"));
        for key in ["html", "a.html/b", "a.html/", "a.", "a.unknown"] {
            assert_eq!(by_extension(key), None, "{key}");
        }
    }

    #[test]
    fn only_a_regular_file_of_a_mount_without_a_type_gets_one() {
        let mut file = example(mode::FILE | 0o644);
        assert_eq!(of_file("a.png", &file), Some("image/png"));
        file.content_type = Some("text/plain".into());
        assert_eq!(of_file("a.png", &file), Some("text/plain"));
        assert_eq!(of_file("a.png", &example(mode::SYMLINK | 0o777)), None);
        assert_eq!(of_file("a.png", &Attributes::default()), None);
    }
}
