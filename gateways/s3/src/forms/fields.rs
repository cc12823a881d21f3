//! The fields before a form's file.

use hyper::header::{CONTENT_TYPE, HeaderMap};
use s3s::{Body, S3Result, s3_error};

use super::parts::{Form, Part};

/// The fields of a form, their names in lower case.
#[derive(Debug, Default)]
pub(super) struct Fields(Vec<(String, String)>);

impl Fields {
    /// Reads a form up to the bytes of its file.
    ///
    /// # Errors
    /// `MalformedPOSTRequest`, `MaxPostPreDataLengthExceededError`; `InvalidArgument` for a form without
    /// a file or with a field twice.
    pub(super) async fn read(headers: &HeaderMap, body: Body) -> S3Result<(Self, Form)> {
        let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let mut form = Form::new(content_type.unwrap_or_default(), body)?;
        let mut fields = Self::default();
        loop {
            let Some(Part { name, file_name }) = form.next_part().await? else {
                return Err(s3_error!(
                    InvalidArgument,
                    "POST requires exactly one file upload per request"
                ));
            };
            if name == "file" {
                fields.fill_in(&file_name.unwrap_or_default());
                return Ok((fields, form));
            }
            let value = form.text().await?;
            if fields.get(&name).is_some() {
                return Err(s3_error!(InvalidArgument, "the form has the field {name} twice"));
            }
            fields.0.push((name, value));
        }
    }

    /// Puts the file's name where a field wants it, before anybody judges the field. Some browsers tell
    /// the whole path.
    fn fill_in(&mut self, path: &str) {
        let file_name = path.rsplit(['/', '\\']).next().unwrap_or(path);
        for (name, value) in &mut self.0 {
            if name != "policy" && value.contains("${filename}") {
                *value = value.replace("${filename}", file_name);
            }
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.iter().find_map(|(found, value)| (found == name).then_some(value))
    }

    /// # Errors
    /// `InvalidArgument` without the field.
    pub(super) fn require(&self, name: &str) -> S3Result<&str> {
        self.get(name).ok_or_else(|| {
            s3_error!(
                InvalidArgument,
                "the form must contain a field named '{name}'; if it does, check that it is before \
                 the file"
            )
        })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

#[cfg(test)]
impl<const N: usize> From<[(&str, &str); N]> for Fields {
    fn from(fields: [(&str, &str); N]) -> Self {
        Self(fields.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
    }
}
