//! The JSON of events ("Event message structure", S3 user guide), and MinIO's variant of it.
//!
//! Typed receivers require all fields, so those that the journal does not know are empty.

use std::net::Ipv4Addr;

use onefold_files::journal::{ChangeCursor, ChangeDetails, ChangeKind, FileChange};
use onefold_notifications::{Dialect, Event, GAP_EVENT, GapCause};
use s3s::dto::TimestampFormat;
use serde_json::{Value, json};

use crate::REGION;
use crate::convert::{now, percent_encode, timestamp};

/// The body of a request to a webhook.
pub fn events_body(bucket: &str, events: &[Event]) -> String {
    let records = events.iter().map(|event| record(bucket, event, &encoded_key(event)));
    body(bucket, events.first(), records.collect())
}

/// The body of a request that announces a gap before `cursor`.
pub fn gap_body(bucket: &str, dialect: Dialect, cause: GapCause, cursor: &ChangeCursor) -> String {
    let event = gap_event(dialect, cursor);
    body(bucket, Some(&event), vec![gap_record(bucket, &event, cause)])
}

/// A line for a listener, which gets keys as they are.
pub(super) fn event_line(bucket: &str, event: &Event) -> String {
    line(&record(bucket, event, &event.change.key))
}

pub(super) fn gap_line(bucket: &str, cause: GapCause, cursor: &ChangeCursor) -> String {
    line(&gap_record(bucket, &gap_event(Dialect::Minio, cursor), cause))
}

fn line(record: &Value) -> String {
    format!("{{\"Records\":[{record}]}}\n")
}

fn body(bucket: &str, first: Option<&Event>, records: Vec<Value>) -> String {
    let mut body = json!({});
    if let Some(first) = first.filter(|event| event.dialect == Dialect::Minio) {
        body["EventName"] = first.name.into();
        body["Key"] = format!("{bucket}/{}", first.change.key).into();
    }
    body["Records"] = records.into();
    body.to_string()
}

/// A gap has all fields of an event, so that a receiver which does not know it can still parse it.
fn gap_event(dialect: Dialect, cursor: &ChangeCursor) -> Event {
    let mut change = FileChange::new(cursor.clone(), ChangeKind::Metadata, String::new());
    change.time = now();
    Event { name: GAP_EVENT, rule_id: String::new(), dialect, change }
}

fn gap_record(bucket: &str, event: &Event, cause: GapCause) -> Value {
    let mut record = record(bucket, event, "");
    record["gapCause"] = cause.name().into();
    record
}

/// As in a form. S3 leaves slashes as they are.
fn encoded_key(event: &Event) -> String {
    let encoded = percent_encode(&event.change.key).replace("%20", "+");
    match event.dialect {
        Dialect::Aws => encoded,
        Dialect::Minio => encoded.replace('/', "%2F"),
    }
}

fn record(bucket: &str, event: &Event, key: &str) -> Value {
    let change = &event.change;
    let mut object = json!({ "key": key, "sequencer": format!("{:016X}", change.sequence()) });
    if !change.etag.is_empty() {
        object["size"] = change.size.into();
        object["eTag"] = change.etag.as_str().into();
    }
    if let Some(version) = change.version {
        object["versionId"] = version.to_string().into();
    }
    if event.dialect == Dialect::Minio {
        add_attributes(&mut object, &change.details);
    }
    // Receivers that check this field take no empty text.
    let address = change.details.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into()).to_string();
    let mut time = Vec::new();
    if timestamp(change.time).format(TimestampFormat::DateTime, &mut time).is_err() {
        time.clear();
    }
    let mut record = json!({
        "eventVersion": "2.1",
        "eventSource": "aws:s3",
        "awsRegion": REGION,
        "eventTime": String::from_utf8_lossy(&time),
        "eventName": event.name.trim_start_matches("s3:"),
        "userIdentity": { "principalId": change.requester },
        "requestParameters": { "sourceIPAddress": address },
        "responseElements": { "x-amz-request-id": "", "x-amz-id-2": "" },
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": event.rule_id,
            "bucket": {
                "name": bucket,
                "ownerIdentity": { "principalId": "" },
                "arn": format!("arn:aws:s3:::{bucket}"),
            },
            "object": object,
        },
    });
    if change.has_unnamed_files {
        record["gapCause"] = GapCause::Folder.name().into();
    }
    if event.dialect == Dialect::Minio {
        record["eventVersion"] = "2.0".into();
        record["eventSource"] = "minio:s3".into();
        record["eventName"] = event.name.into();
        record["source"] = json!({ "host": address, "port": "", "userAgent": "" });
    }
    record
}

/// MinIO has the type among the metadata too, and spells the names of these as Go spells headers.
fn add_attributes(object: &mut Value, details: &ChangeDetails) {
    if let Some(content_type) = &details.content_type {
        object["contentType"] = content_type.as_str().into();
        object["userMetadata"]["content-type"] = content_type.as_str().into();
    }
    for (name, value) in &details.metadata {
        object["userMetadata"][capitalized(&format!("x-amz-meta-{name}"))] = value.as_str().into();
    }
}

fn capitalized(header: &str) -> String {
    let mut text = String::with_capacity(header.len());
    for letter in header.chars() {
        let begins_word = text.is_empty() || text.ends_with('-');
        text.push(if begins_word { letter.to_ascii_uppercase() } else { letter });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(dialect: Dialect) -> Value {
        let key = "a/b c+ü~*.txt".to_owned();
        let mut change = FileChange::new(ChangeCursor::new(1, 26), ChangeKind::Created, key);
        change.details.content_type = Some("text/plain".into());
        change.details.metadata.insert("first-name".into(), "Ada".into());
        let event = Event { name: "s3:ObjectCreated:Put", rule_id: String::new(), dialect, change };
        serde_json::from_str(&events_body("bkt", &[event])).unwrap()
    }

    /// The keys of MinIO's form are those that its release 2025-01-20 sent.
    #[test]
    fn each_dialect_has_its_names_and_its_encoding_of_keys() {
        let minio = sent(Dialect::Minio);
        assert_eq!(minio["Key"], "bkt/a/b c+ü~*.txt");
        let record = &minio["Records"][0];
        assert_eq!([&minio["EventName"], &record["eventName"]], ["s3:ObjectCreated:Put"; 2]);
        assert_eq!(record["s3"]["object"]["key"], "a%2Fb+c%2B%C3%BC~%2A.txt");
        assert_eq!(record["s3"]["object"]["sequencer"], "000000000000001A");
        assert_eq!(record["s3"]["object"]["contentType"], "text/plain");
        assert_eq!(
            record["s3"]["object"]["userMetadata"],
            json!({ "content-type": "text/plain", "X-Amz-Meta-First-Name": "Ada" })
        );
        assert_eq!(record["requestParameters"]["sourceIPAddress"], "0.0.0.0");
        assert_eq!(record["eventTime"], "1970-01-01T00:00:00.000Z");

        let record = &sent(Dialect::Aws)["Records"][0];
        assert_eq!(record["eventName"], "ObjectCreated:Put");
        assert_eq!(record["s3"]["object"].get("userMetadata"), None);
        assert_eq!(record["s3"]["object"]["key"], "a/b+c%2B%C3%BC~%2A.txt");
    }
}
