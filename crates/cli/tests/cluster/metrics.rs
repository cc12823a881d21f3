//! A running node's metrics: its histograms count what clients do, and Prometheus reads its pages.

use crate::encrypted::site::Site;

const COUNTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/counter.wat");

/// The number of observations in the series of a histogram that has these labels after `node`.
fn count(page: &str, histogram: &str, labels: &str) -> u64 {
    let series = format!("onefold_{histogram}_duration_seconds_count{{node=\"1\"{labels}}} ");
    let value = page.lines().find_map(|line| line.strip_prefix(&series));
    value.unwrap_or_else(|| panic!("no {series}in\n{page}")).parse().expect("a count")
}

#[test]
fn histograms_count_the_requests_of_clients_and_promtool_accepts_both_pages() {
    let Some(curl) = onefold_untested::program("/usr/bin/curl") else { return };
    let Some(promtool) = onefold_untested::program("promtool") else { return };
    let mut site = Site::new();
    site.start(1, "");
    site.until("grep 'is ready' n1.log");
    let port = site.base_port + 60;
    site.must(&format!(
        "onefold --endpoint $PEER1 service deploy --name counter --port {port} '{COUNTER}'"
    ));
    // The node adds its offset to the port.
    let service = format!("{curl} -fsS http://127.0.0.1:{}/", port + 1);
    site.until(&service);
    let scrape =
        |port: &str| site.must(&format!("{curl} -fsS http://${port}/metrics | tee {port}"));

    let before = scrape("HTTP1");
    site.must(&format!(
        "export ONEFOLD_ENDPOINT=$PEER1; seq 100000 >large; onefold fs mkdir /data; onefold fs put large /data/a
         onefold fs cat /data/a | cmp - large; echo record | onefold fs append /data/b
         {service}; {service}
         {curl} -sS http://$S31/data/a; {curl} -sS -T large http://$S31/data/c
         {curl} -sS -X BREW http://$S31/data/a"
    ));
    let after = scrape("HTTP1");
    let added = |name, labels: &str| count(&after, name, labels) - count(&before, name, labels);
    let operation = |name: &str| format!(",operation=\"{name}\"");

    // Anonymous requests are refused, and count all the same.
    for (name, expected) in [("GetObject", 1), ("PutObject", 1), ("Other", 1), ("HeadObject", 0)] {
        assert_eq!(added("s3_request", &operation(name)), expected, "{name}");
    }
    for name in ["read", "write", "append", "namespace_read", "namespace_write"] {
        assert!(added("files_operation", &operation(name)) > 0, "{name}");
    }
    assert_eq!(added("service_request", ",service=\"counter\""), 2);
    assert!(added("log_fsync", "") > 0 && added("files_fsync", "") > 0);

    site.must(&format!("{promtool} check metrics <HTTP1"));
    // Some of etcd's own names break the conventions; for that alone promtool ends with 3.
    scrape("ETCD1");
    let lint = site.must(&format!("{promtool} check metrics <ETCD1 2>&1 || [ $? = 3 ]"));
    assert!(lint.lines().all(|line| line.starts_with("etcd_")), "{lint}");
}
