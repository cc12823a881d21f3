//! What each account asks of a node's S3 gateway, and whether that is within its rates.
//!
//! Nothing here waits for another node. `onefold-accounts` sets the rates, takes the [`Spending`]s to the node that
//! divides each rate, and brings back this node's part.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use onefold_authz::s3::Account;
use onefold_fair::{Allotment, Allowance};
use parking_lot::{Mutex, RwLock};
use s3s::{S3Result, s3_error};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Sleep;

/// Accounts whose requests a node counts. One that has a rate is counted in any case.
const METERED_ACCOUNTS_MAX: usize = 10_000;

/// The longest pause within a body, so that clients do not give up. The rest of the debt keeps new requests out.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// What a rate counts. Nodes send it to each other, so variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RateUnit {
    /// Requests that are let in.
    Requests,
    /// Bytes in the bodies of requests and responses.
    Bytes,
}

/// The rates of one account, each for a second and for all nodes together.
pub type Rates = BTreeMap<RateUnit, u64>;

/// What a node has spent of one rate since its last report. It is a format between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spending {
    /// Whose rate it is.
    pub account: String,
    /// What it counts.
    pub unit: RateUnit,
    /// How much of that all nodes may spend in a second.
    pub rate: u64,
    /// How much this node has spent.
    pub amount: u64,
}

/// What an account has asked of one node since that started. It is a format between nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountCounts {
    /// Requests that were within its rates.
    pub requests: u64,
    /// Requests that were beyond them.
    pub refused_requests: u64,
    /// Bytes in the bodies of requests.
    pub received_bytes: u64,
    /// Bytes in those of responses.
    pub sent_bytes: u64,
}

/// The meters of all accounts on one node.
#[derive(Debug, Default)]
pub struct AccountMeters {
    meters: RwLock<BTreeMap<Account, Arc<Meter>>>,
    /// Told when a meter has something to report.
    used: Arc<Notify>,
}

impl AccountMeters {
    /// Makes these the rates that hold. An account that is not named has none.
    pub fn set_rates(&self, rates: &BTreeMap<Account, Rates>) {
        let mut meters = self.meters.write();
        for account in rates.keys() {
            meters.entry(account.clone()).or_insert_with(|| Meter::new(&self.used));
        }
        let none = Rates::new();
        for (account, meter) in meters.iter() {
            meter.set_rates(rates.get(account).unwrap_or(&none));
        }
    }

    /// Waits until an account that has a rate has made a request or moved bytes.
    pub async fn until_used(&self) {
        self.used.notified().await;
    }

    /// What those accounts have spent that were active since the last call. It is named again until it is
    /// [settled](Self::settle).
    pub fn spendings(&self) -> Vec<Spending> {
        let mut spendings = Vec::new();
        for (account, meter) in self.meters.read().iter() {
            if !meter.is_used.swap(false, Ordering::AcqRel) {
                continue;
            }
            for (&unit, allowance) in meter.allowances.lock().iter() {
                spendings.push(Spending {
                    account: account.name().to_owned(),
                    unit,
                    rate: allowance.rate(),
                    amount: allowance.unreported(),
                });
            }
        }
        spendings
    }

    /// Takes the answer to a spending, unless the rate has changed since.
    pub fn settle(&self, spending: &Spending, allotment: Allotment) {
        let Ok(account) = Account::named(&spending.account) else { return };
        let Some(meter) = self.meters.read().get(&account).cloned() else { return };
        let mut allowances = meter.allowances.lock();
        if let Some(allowance) = allowances.get_mut(&spending.unit)
            && allowance.rate() == spending.rate
        {
            allowance.settle(meter.started.elapsed(), spending.amount, allotment);
        }
    }

    /// The counts of each account, by name.
    pub fn counts(&self) -> Vec<(Account, AccountCounts)> {
        let meters = self.meters.read();
        meters.iter().map(|(account, meter)| (account.clone(), meter.counts())).collect()
    }

    /// The meter of an account; nothing if too many others have one.
    pub(crate) fn of(&self, account: &Account) -> Option<Arc<Meter>> {
        {
            let meters = self.meters.read();
            let known = meters.get(account);
            if known.is_some() || meters.len() >= METERED_ACCOUNTS_MAX {
                return known.cloned();
            }
        }
        let mut meters = self.meters.write();
        let meter = meters.entry(account.clone()).or_insert_with(|| Meter::new(&self.used));
        Some(Arc::clone(meter))
    }
}

/// The counts and rates of one account. Without a rate it takes no lock and reads no clock.
#[derive(Debug)]
pub(crate) struct Meter {
    requests: AtomicU64,
    refused_requests: AtomicU64,
    received_bytes: AtomicU64,
    sent_bytes: AtomicU64,
    /// Whether there are any `allowances`.
    is_limited: AtomicBool,
    allowances: Mutex<BTreeMap<RateUnit, Allowance>>,
    /// What the allowances count their times from.
    started: Instant,
    /// Whether it has something to report.
    is_used: AtomicBool,
    used: Arc<Notify>,
}

impl Meter {
    fn new(used: &Arc<Notify>) -> Arc<Self> {
        Arc::new(Self {
            requests: AtomicU64::new(0),
            refused_requests: AtomicU64::new(0),
            received_bytes: AtomicU64::new(0),
            sent_bytes: AtomicU64::new(0),
            is_limited: AtomicBool::new(false),
            allowances: Mutex::default(),
            started: Instant::now(),
            is_used: AtomicBool::new(false),
            used: Arc::clone(used),
        })
    }

    /// Counts a new request.
    ///
    /// # Errors
    /// `SlowDown` if the account is beyond one of its rates.
    pub(crate) fn admit(&self) -> S3Result<()> {
        let Some((rate, unit)) = self.exceeded_rate() else {
            self.requests.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        };
        self.refused_requests.fetch_add(1, Ordering::Relaxed);
        Err(s3_error!(
            SlowDown,
            "your account is limited to {rate} {unit} a second; reduce your request rate"
        ))
    }

    /// Counts bytes of a request's body. Answers how long the next ones have to wait.
    pub(crate) fn count_received(&self, bytes: u64) -> Duration {
        self.received_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.spend_bytes(bytes)
    }

    /// The same for a response's body.
    pub(crate) fn count_sent(&self, bytes: u64) -> Duration {
        self.sent_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.spend_bytes(bytes)
    }

    /// Spends a request, or answers the rate that does not allow it.
    fn exceeded_rate(&self) -> Option<(u64, &'static str)> {
        if !self.is_limited.load(Ordering::Relaxed) {
            return None;
        }
        let mut allowances = self.allowances.lock();
        let now = self.started.elapsed();
        self.note_use();
        if let Some(bytes) = allowances.get_mut(&RateUnit::Bytes)
            && bytes.is_overdrawn(now)
        {
            return Some((bytes.rate(), "bytes"));
        }
        let requests = allowances.get_mut(&RateUnit::Requests)?;
        if requests.try_spend_one(now) { None } else { Some((requests.rate(), "requests")) }
    }

    fn spend_bytes(&self, bytes: u64) -> Duration {
        if !self.is_limited.load(Ordering::Relaxed) {
            return Duration::ZERO;
        }
        let mut allowances = self.allowances.lock();
        let Some(allowance) = allowances.get_mut(&RateUnit::Bytes) else { return Duration::ZERO };
        self.note_use();
        allowance.spend(self.started.elapsed(), bytes).min(PAUSE_MAX)
    }

    /// Called with the allowances locked, so that the report which it causes has what is being spent.
    fn note_use(&self) {
        if !self.is_used.swap(true, Ordering::AcqRel) {
            self.used.notify_one();
        }
    }

    fn set_rates(&self, rates: &Rates) {
        let now = self.started.elapsed();
        let mut allowances = self.allowances.lock();
        allowances.retain(|unit, allowance| rates.get(unit) == Some(&allowance.rate()));
        for (&unit, &rate) in rates {
            allowances.entry(unit).or_insert_with(|| Allowance::new(rate, now));
        }
        self.is_limited.store(!rates.is_empty(), Ordering::Relaxed);
    }

    fn counts(&self) -> AccountCounts {
        AccountCounts {
            requests: self.requests.load(Ordering::Relaxed),
            refused_requests: self.refused_requests.load(Ordering::Relaxed),
            received_bytes: self.received_bytes.load(Ordering::Relaxed),
            sent_bytes: self.sent_bytes.load(Ordering::Relaxed),
        }
    }
}

/// The pause between two frames of a body that keeps it to its account's rate.
#[derive(Default)]
pub(crate) struct RatePause(Option<Pin<Box<Sleep>>>);

impl RatePause {
    pub(crate) fn begin(&mut self, length: Duration) {
        if !length.is_zero() {
            self.0 = Some(Box::pin(tokio::time::sleep(length)));
        }
    }

    /// Ready when the next frame may pass.
    pub(crate) fn poll_over(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if let Some(sleep) = &mut self.0 {
            ready!(sleep.as_mut().poll(context));
            self.0 = None;
        }
        Poll::Ready(())
    }
}
