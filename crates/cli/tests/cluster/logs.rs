//! The access log, and a node's messages as JSON.

use onefold_hypervisor::simulated;
use serde_json::{Value, json};

use crate::encrypted::site::Site;
use crate::encrypted::{S3, has};

fn lines_of(site: &Site, file: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(site.path(file)).expect("the file is there");
    text.lines().map(|line| line.parse().expect(line)).collect()
}

#[simulated]
#[test]
fn each_request_has_a_line_with_its_user_and_without_its_secrets() {
    if !has(&["curl"]) {
        return;
    }
    let mut site = Site::new();
    site.refuses(&Site::start_command(2, "--access-log absent/log"), "cannot write the access log");
    site.refuses(&Site::start_command(2, "--access-log n2/access"), "in the data directory");
    site.found(2, "--access-log access --log-format json");
    site.must(&format!(
        r#"{S3} ln -s n2 n1; onefold fs mkdir /data; onefold user add ann; onefold user grant ann write:bucket/data
           onefold s3 key create --user ann --access-key anns --secret-key anns-secret
           s3 anns PUT data/a%0A%1B -d text; s3 anns GET data/a%0A%1B -D head
           fails s3 anns GET data/forged -u anns:wrong
           fails curl -f --cacert n1/tls/ca.pem "https://$S32/data/b?X-Amz-Signature=HIDDEN&X-Amz-Security-Token=HIDDEN" \
               -H x-amz-server-side-encryption-customer-key:HIDDEN
           fails s3 anns PUT data/left -H content-length:100 -d text --max-time 1"#
    ));
    site.until("[ $(wc -l <access) = 5 ]");
    site.must("absent -E 'HIDDEN|anns-secret|Signature=' access");
    let lines = lines_of(&site, "access");
    let find = |key: &str, operation: &str| {
        let is_it = |line: &&Value| line["key"] == key && line["operation"] == operation;
        lines.iter().find(is_it).unwrap_or_else(|| panic!("{operation} {key} in {lines:#?}"))
    };
    let read = find("a\n\u{1b}", "GetObject");
    let expected = json!({
        "user": "ann", "access_key": "anns", "from": "127.0.0.1", "bucket": "data", "status": 200, "sent_bytes": 4
    });
    for (field, value) in expected.as_object().expect("an object") {
        assert_eq!(&read[field], value, "{field}");
    }
    site.must(&format!("grep -i x-amz-request-id:.{} head", read["request_id"]));
    assert!(read["duration_ms"].is_f64());
    assert_eq!(find("a\n\u{1b}", "PutObject")["received_bytes"], 4);
    assert_eq!(find("left", "PutObject")["user"], "ann");
    let forged = find("forged", "GET");
    assert_eq!(forged["error"], "SignatureDoesNotMatch");
    assert!(forged["user"].is_null() && forged["access_key"].is_null(), "{forged}");

    // logrotate takes the file away, and then nothing can be written.
    let dropped =
        "curl -sS --cacert n1/tls/ca.pem https://$HTTP2/metrics | grep 'dropped_lines_total.* 1$'";
    site.must(&format!("{S3} mv access rotated; mkdir access; s3 anns GET data/a%0A%1B"));
    site.until(dropped);
    site.must(&format!("{S3} rmdir access; s3 anns GET data/a%0A%1B"));
    site.until("grep '\"dropped_lines\":1' access");

    site.kill(2);
    let messages = lines_of(&site, "n2.log");
    assert!(messages.iter().any(|line| line["level"] == "WARN"), "{messages:#?}");
    site.refuses(&Site::start_command(2, "--log-format json --s3-domain :"), r#""level":"ERROR""#);
}
