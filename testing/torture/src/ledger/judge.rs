//! Judges what clients of a ledger saw. It numbers its transfers, so the order in which they happened
//! is known, and needs no search.

use std::collections::BTreeMap;
use std::ops::Range;

use onefold_checker::history::Nanos;
use onefold_checker::{Guarantee, Violation};

use super::client::{ACCOUNTS, AMOUNT_AT_FIRST, Answer, Balances, Listed, Operation};
use crate::findings::Findings;

/// What the accounts hold together, always.
const SUM: u64 = AMOUNT_AT_FIRST * ACCOUNTS as u64;

/// A transfer as its client saw it.
#[derive(Clone, Debug)]
pub struct Transfer {
    /// What was asked for.
    pub operation: Operation,
    /// When it was first sent.
    pub called: Nanos,
    /// Whether it was asked for under a key, until there was an answer.
    pub has_key: bool,
    /// When it was answered, and what; none if nobody knows whether it happened.
    pub answer: Option<(Nanos, Answer)>,
    /// What the same request was answered when it was repeated later.
    pub again: Option<Answer>,
}

/// A look at the accounts.
#[derive(Clone, Debug)]
pub struct Look {
    pub called: Nanos,
    pub returned: Nanos,
    pub count: u64,
    pub balances: Balances,
}

/// Where a ledger stands between two transfers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// How many transfers it has listed.
    pub count: u64,
    /// The amount in each account.
    pub balances: Balances,
}

impl Default for Standing {
    fn default() -> Self {
        Self { count: 0, balances: [AMOUNT_AT_FIRST; ACCOUNTS] }
    }
}

impl Standing {
    /// Where it stands after a further transfer.
    pub fn after(mut self, listed: &Listed) -> Self {
        let (from, to) = (usize::from(listed.from), usize::from(listed.to));
        self.balances[from] = self.balances[from].wrapping_sub(listed.moved);
        self.balances[to] = self.balances[to].wrapping_add(listed.moved);
        Self { count: self.count + 1, ..self }
    }
}

/// What happened between two moments at which nobody asked for anything.
#[derive(Debug, Default)]
pub struct History {
    /// The ledger at the first moment.
    pub before: Standing,
    /// The transfers that clients asked for.
    pub transfers: Vec<Transfer>,
    /// Their reads of the accounts.
    pub looks: Vec<Look>,
    /// The ledger's own list of that time, read back.
    pub listed: Vec<Listed>,
    /// The ledger at the second moment.
    pub after: Standing,
}

/// Says what is wrong with a history.
pub fn judge(history: &History) -> Vec<Violation> {
    let mut found = Findings::default();
    let first = history.before.count + 1;
    let asked: BTreeMap<u64, &Transfer> =
        history.transfers.iter().map(|transfer| (transfer.operation.id, transfer)).collect();
    let numbers = compare_with_list(history, &asked, &mut found);
    let standings = replay(history, &asked, &mut found);
    for transfer in &history.transfers {
        judge_answer(transfer, first, &numbers, &standings, &mut found);
    }
    for look in &history.looks {
        let seen = usize::try_from(look.count.wrapping_sub(first - 1)).unwrap_or(usize::MAX);
        found.check(Guarantee::Replayable, standings.get(seen) == Some(&look.balances), || {
            format!("after {} transfers the accounts held {:?}", look.count, look.balances)
        });
        found.check(Guarantee::SumKept, look.balances.iter().sum::<u64>() == SUM, || {
            format!("the accounts held {:?}, not {SUM} together", look.balances)
        });
    }
    judge_order(history, &numbers, &mut found);
    found.into_violations()
}

/// Judges what was asked and answered in a time in which the service lost nothing, although it may
/// have lost all that later. Without the list, the numbers in the answers still have to be one order.
pub fn judge_between_losses(
    transfers: &[Transfer],
    looks: &[Look],
    time: &Range<Nanos>,
) -> Vec<Violation> {
    let (mut found, mut history) = (Findings::default(), History::default());
    let is_within = |called, returned| time.contains(&called) && time.contains(&returned);
    let (mut numbers, mut ids) = (BTreeMap::new(), BTreeMap::new());
    for transfer in transfers {
        let answer = transfer.answer.filter(|(returned, _)| is_within(transfer.called, *returned));
        let Some((_, Answer { number, sum, .. })) = answer else { continue };
        let id = transfer.operation.id;
        found.check(Guarantee::SumKept, sum == SUM, || {
            format!("transfer {number} left the sum {sum}")
        });
        if let Some(other) = ids.insert(number, id) {
            found.add(Guarantee::Durable, || {
                format!("the requests {other} and {id} were both answered as transfer {number}")
            });
        }
        numbers.insert(id, number);
        history.transfers.push(transfer.clone());
    }
    history.looks.extend(looks.iter().filter(|it| is_within(it.called, it.returned)).cloned());
    judge_order(&history, &numbers, &mut found);
    found.into_violations()
}

/// Compares the list with what was asked for, and says which number each transfer has.
fn compare_with_list(
    history: &History,
    asked: &BTreeMap<u64, &Transfer>,
    found: &mut Findings,
) -> BTreeMap<u64, u64> {
    let mut numbers = BTreeMap::new();
    for (number, listed) in (history.before.count + 1..).zip(&history.listed) {
        match asked.get(&listed.id) {
            Some(Transfer { operation, .. }) => {
                let is_same = (operation.from, operation.to) == (listed.from, listed.to);
                found.check(Guarantee::Caused, is_same, || {
                    format!("{operation:?} is listed as {listed:?}")
                });
            }
            None => found.add(Guarantee::Caused, || {
                format!("nobody asked for transfer {number}, {listed:?}")
            }),
        }
        if let Some(before) = numbers.insert(listed.id, number) {
            found.add(Guarantee::ExecutedOnce, || {
                format!("one request is the transfers {before} and {number}, {listed:?}")
            });
        }
    }
    numbers
}

/// The balances before the first transfer and after each one.
fn replay(
    history: &History,
    asked: &BTreeMap<u64, &Transfer>,
    found: &mut Findings,
) -> Vec<Balances> {
    let mut standings = vec![history.before.balances];
    let mut after = history.before;
    for listed in &history.listed {
        if let Some(transfer) = asked.get(&listed.id) {
            let moved = transfer.operation.amount.min(after.balances[usize::from(listed.from)]);
            found.check(Guarantee::Replayable, listed.moved == moved, || {
                format!("{listed:?} moved another amount than {moved}")
            });
        }
        after = after.after(listed);
        standings.push(after.balances);
    }
    found.check(Guarantee::WellFormed, after == history.after, || {
        format!("the list makes {after:?}, and the ledger says {:?}", history.after)
    });
    standings
}

fn judge_answer(
    transfer: &Transfer,
    first: u64,
    numbers: &BTreeMap<u64, u64>,
    standings: &[Balances],
    found: &mut Findings,
) {
    let Some((_, answer)) = &transfer.answer else { return };
    let operation = &transfer.operation;
    found.check(Guarantee::SumKept, answer.sum == SUM, || {
        format!("{operation:?} was answered {answer:?}, not with the sum {SUM}")
    });
    let number = numbers.get(&operation.id);
    found.check(Guarantee::Durable, number == Some(&answer.number), || match number {
        Some(number) => format!("{operation:?} was answered {answer:?}, and is transfer {number}"),
        None => format!("{operation:?} was answered {answer:?}, and is not in the ledger"),
    });
    let place = usize::try_from(answer.number.wrapping_sub(first) + 1).unwrap_or(usize::MAX);
    let is_right = standings.get(place).is_some_and(|balances| {
        let (from, to) = (usize::from(operation.from), usize::from(operation.to));
        (answer.left, answer.now) == (balances[from], balances[to])
    });
    found.check(Guarantee::Replayable, is_right, || {
        format!("{operation:?} was answered {answer:?}, which the list does not make of it")
    });
    if let Some(again) = &transfer.again {
        found.check(Guarantee::ExecutedOnce, again == answer, || {
            format!("{operation:?} was answered {answer:?}, and when it was repeated {again:?}")
        });
    }
}

/// Whether the ledger's order is one that the clients could have seen: who asked after another one had
/// its answer comes behind it. With the replay before, that is linearizability.
fn judge_order(history: &History, numbers: &BTreeMap<u64, u64>, found: &mut Findings) {
    // A look comes behind the transfers that it counted.
    let mut events: Vec<((u64, bool), Nanos, Nanos)> = Vec::new();
    for transfer in &history.transfers {
        if let Some(number) = numbers.get(&transfer.operation.id) {
            let returned = transfer.answer.map_or(Nanos::MAX, |(returned, _)| returned);
            events.push(((*number, false), transfer.called, returned));
        }
    }
    let looks = history.looks.iter();
    events.extend(looks.map(|look| ((look.count, true), look.called, look.returned)));
    events.sort_unstable();
    // The first answer to anything that comes later in the ledger's order.
    let mut earliest = (Nanos::MAX, (0, false));
    let mut same: Vec<(Nanos, (u64, bool))> = Vec::new();
    for (place, called, returned) in events.into_iter().rev() {
        if same.first().is_some_and(|(_, other)| *other != place) {
            earliest = same.drain(..).chain([earliest]).min().unwrap_or(earliest);
        }
        found.check(Guarantee::RealTime, called <= earliest.0, || {
            let (number, later) = (place.0, earliest.1.0);
            format!(
                "what saw transfer {number} was asked after an answer that knew transfer {later}"
            )
        });
        same.push((returned, place));
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    /// What a ledger without faults makes of requests that follow each other.
    fn sound(count: u64) -> History {
        let mut history = History::default();
        let mut balances = history.before.balances;
        for number in 1..=count {
            let operation = Operation {
                id: 1_000 + number,
                from: (number % 5) as u8,
                to: (number % 7) as u8,
                amount: 300 * number,
            };
            let (from, to) = (usize::from(operation.from), usize::from(operation.to));
            let moved = operation.amount.min(balances[from]);
            balances[from] -= moved;
            balances[to] += moved;
            let (left, now) = (balances[from], balances[to]);
            let answer = Answer { number, sum: SUM, left, now, moved };
            let called = number * 10;
            history.transfers.push(Transfer {
                operation,
                called,
                has_key: true,
                answer: Some((called + 5, answer)),
                again: Some(answer),
            });
            let look = Look { called: called + 6, returned: called + 7, count: number, balances };
            history.looks.push(look);
            history.listed.push(Listed {
                id: operation.id,
                from: operation.from,
                to: operation.to,
                moved,
            });
        }
        history.after = Standing { count, balances };
        history
    }

    fn broken(change: impl FnOnce(&mut History)) -> Vec<Guarantee> {
        let mut history = sound(20);
        change(&mut history);
        judge(&history).into_iter().map(|violation| violation.promise).collect()
    }

    #[test]
    fn a_sound_history_has_no_violations() {
        assert_eq!(broken(|_| {}), []);
        // Nor has one in which an answer was lost, whether the transfer happened or not.
        assert_eq!(broken(|history| history.transfers[4].answer = None), []);
        let lost = |history: &mut History| {
            let operation = Operation { id: 1, from: 0, to: 1, amount: 5 };
            let (called, has_key) = (3, false);
            history.transfers.push(Transfer {
                operation,
                called,
                has_key,
                answer: None,
                again: None,
            });
        };
        assert_eq!(broken(lost), []);
    }

    #[test]
    fn an_answer_that_is_not_in_the_ledger_after_a_fail_over_is_found() {
        let found = broken(|history| {
            history.listed.pop();
            history.looks.pop();
            let last = &history.looks.last().unwrap();
            history.after = Standing { count: last.count, balances: last.balances };
        });
        assert!(found.contains(&Guarantee::Durable), "{found:?}");
    }

    #[test]
    fn a_number_may_be_given_again_only_after_a_loss() {
        let mut history = sound(20);
        history.looks.clear();
        // Transfer 11 is asked at the time 110, by when the service has gone back by two.
        for transfer in &mut history.transfers[10..] {
            transfer.answer.as_mut().unwrap().1.number -= 2;
        }
        let found = |time| -> Vec<Guarantee> {
            let found = judge_between_losses(&history.transfers, &history.looks, &time);
            found.into_iter().map(|violation| violation.promise).collect()
        };
        assert_eq!(found(0..108), []);
        assert_eq!(found(108..300), []);
        assert_eq!(found(0..300), [Guarantee::Durable, Guarantee::RealTime]);
    }

    #[test]
    fn a_transfer_that_happened_twice_is_found() {
        let found = broken(|history| {
            let again = Listed { moved: 0, ..history.listed[3] };
            history.listed.push(again);
            history.after.count += 1;
        });
        assert!(found.contains(&Guarantee::ExecutedOnce), "{found:?}");
    }

    #[test]
    fn a_repeated_request_with_another_answer_is_found() {
        let found = broken(|history| {
            history.transfers[3].again.as_mut().unwrap().number += 1;
        });
        assert_eq!(found, [Guarantee::ExecutedOnce]);
    }

    #[test]
    fn a_sum_that_changes_is_found() {
        let found = broken(|history| {
            let transfer = &mut history.transfers[3];
            transfer.answer.as_mut().unwrap().1.sum -= 1;
            transfer.again = None;
        });
        assert_eq!(found, [Guarantee::SumKept]);
    }

    #[test]
    fn a_transfer_that_nobody_asked_for_is_found() {
        let found = broken(|history| {
            history.transfers.remove(7);
        });
        assert_eq!(found, [Guarantee::Caused]);
    }

    #[test]
    fn an_answer_from_the_past_is_found() {
        // A primary that was deposed answers late, with what was true.
        let found = broken(|history| {
            let look = &mut history.looks[3];
            (look.called, look.returned) = (150, 151);
        });
        assert_eq!(found, [Guarantee::RealTime]);
        // The transfers in another order than their clients saw.
        let found = broken(|history| history.transfers[10].called = 300);
        assert_eq!(found, [Guarantee::RealTime]);
    }
}
