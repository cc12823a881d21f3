//! The rates of accounts, and what is counted for each.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use onefold_fair::SharedRate;
use onefold_s3::{Account, AccountCounts, AccountMeters, Config, RateUnit, Rates};

use crate::client::{Client, Payload, Request};
use crate::server::Server;

const SLOW_DOWN: (u16, &str) = (503, "SlowDown");

/// A server on which Anna has made one request, for her bucket.
async fn start() -> (Server, Client, Arc<AccountMeters>) {
    let config = Config::default();
    let meters = Arc::clone(&config.traffic.accounts);
    let server = Server::start_with(config).await;
    let anna = server.client_of("anna");
    assert_eq!(anna.put("/annas", b"").await.status, 200);
    (server, anna, meters)
}

fn limit_anna(meters: &AccountMeters, unit: RateUnit, rate: u64) {
    let anna = Account::named("anna").unwrap();
    meters.set_rates(&BTreeMap::from([(anna, Rates::from([(unit, rate)]))]));
}

fn counts_of_anna(meters: &AccountMeters) -> AccountCounts {
    meters.counts().into_iter().find(|(account, _)| account.name() == "anna").unwrap().1
}

#[tokio::test]
async fn an_account_without_rates_is_counted_exactly_and_has_nothing_to_report() {
    let (_server, anna, meters) = start().await;
    assert_eq!(anna.put("/annas/key", &[7; 5000]).await.status, 200);
    assert_eq!(anna.get("/annas/key").await.body.len(), 5000);
    let expected =
        AccountCounts { requests: 3, refused_requests: 0, received_bytes: 5000, sent_bytes: 5000 };
    assert_eq!(counts_of_anna(&meters), expected);
    assert!(meters.spendings().is_empty());
}

#[tokio::test]
async fn what_another_node_has_spent_refuses_the_account_and_nobody_else() {
    let (server, anna, meters) = start().await;
    limit_anna(&meters, RateUnit::Requests, 10);
    assert_eq!(anna.get("/annas").await.status, 200);
    meters.until_used().await;
    let spending = meters.spendings().pop().unwrap();
    assert_eq!(spending.amount, 1);

    let mut shared = SharedRate::new(spending.rate, Duration::ZERO);
    shared.report(Duration::ZERO, "there", 1_000_000);
    meters.settle(&spending, shared.report(Duration::ZERO, "here", spending.amount));
    let refused = anna.get("/annas").await;
    assert_eq!(refused.error(), SLOW_DOWN);
    assert!(refused.text().contains("10 requests a second"), "{}", refused.text());
    assert_eq!(counts_of_anna(&meters).refused_requests, 1);
    server.with_bucket().await;

    meters.set_rates(&BTreeMap::new());
    assert_eq!(anna.get("/annas").await.status, 200);
}

#[tokio::test]
async fn bytes_beyond_the_rate_keep_the_next_request_out() {
    let (_server, anna, meters) = start().await;
    assert_eq!(anna.put("/annas/key", &[7; 4000]).await.status, 200);
    limit_anna(&meters, RateUnit::Bytes, 1);
    assert_eq!(anna.get("/annas/key").await.body.len(), 4000);
    assert_eq!(anna.get("/annas/key").await.error(), SLOW_DOWN);
}

#[tokio::test]
async fn a_transfer_that_has_begun_is_completed_beyond_the_rate() {
    let (_server, anna, meters) = start().await;
    let body = vec![7; 3 << 20];
    limit_anna(&meters, RateUnit::Bytes, 2 << 20);
    let put = Request::new("PUT", "/annas/key").body(&body).payload(Payload::Unsigned);
    assert_eq!(anna.send(put).await.status, 200);
    assert_eq!(meters.spendings()[0].amount, 3 << 20);

    // Another rate begins without a debt.
    limit_anna(&meters, RateUnit::Bytes, (2 << 20) + 1);
    assert!(anna.get("/annas/key").await.body == body);
    assert_eq!(meters.spendings()[0].amount, 3 << 20);
}
