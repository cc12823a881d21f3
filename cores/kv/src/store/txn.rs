//! Transactions: conditions first, then checks along the branches that will run, then the branches.

use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_table_core::{Order, TableError, View};

use super::error::StoreError;
use super::state::State;
use super::stored::Version;
use super::usage::growth_of_put;
use super::writer::Writer;
use super::{lease, versions};
use crate::{
    Compare, CompareResult, CompareTarget, KeyValue, KvError, Operation, OperationResponse,
    PutRequest, TxnRequest, TxnResponse,
};

/// Which branch of a transaction runs, and which of each transaction within that branch.
///
/// All conditions are judged on the state before the transaction, those of inner ones too.
pub(crate) struct Plan {
    succeeded: bool,
    within: Vec<Plan>,
    /// The last single key that a condition has read.
    compared: Option<Compared>,
}

struct Compared {
    key: Bytes,
    version: Option<Version>,
}

impl Plan {
    /// Judges the conditions.
    pub(crate) fn new(view: &dyn View, request: &TxnRequest) -> Result<Self, TableError> {
        let mut succeeded = true;
        let mut compared = None;
        for compare in &request.compare {
            if compare.range_end.is_empty() {
                let version = versions::current(view, &compare.key)?;
                succeeded = holds_for(view, compare, version.as_ref())?;
                compared = Some(Compared { key: compare.key.clone(), version });
            } else {
                succeeded = holds_for_span(view, compare)?;
            }
            if !succeeded {
                break;
            }
        }
        let mut within = Vec::new();
        for operation in branch(request, succeeded) {
            if let Operation::Txn(inner) = operation {
                within.push(Self::new(view, inner)?);
            }
        }
        Ok(Self { succeeded, within, compared })
    }

    /// The put of the branch that will run, if that has nothing else. Kubernetes writes so.
    pub(crate) fn only_put<'r>(&self, request: &'r TxnRequest) -> Option<&'r PutRequest> {
        let [Operation::Put(put)] = branch(request, self.succeeded) else { return None };
        Some(put)
    }
}

/// Bytes that the puts of the branches that will run add, as [`growth_of_put`] counts them.
pub(crate) fn growth(request: &TxnRequest, plan: &Plan) -> u64 {
    let mut within = plan.within.iter();
    let of = |operation: &Operation| match operation {
        Operation::Put(request) => growth_of_put(&request.key, &request.value),
        Operation::Txn(inner) => growth(inner, next(&mut within)),
        Operation::Range(_) | Operation::DeleteRange(_) => 0,
    };
    branch(request, plan.succeeded).iter().map(of).sum()
}

/// Finds what cannot be done in the branches that will run, before anything is done.
pub(crate) fn check(
    view: &dyn View,
    state: &State,
    request: &TxnRequest,
    plan: &Plan,
) -> Result<(), StoreError> {
    let mut within = plan.within.iter();
    for operation in branch(request, plan.succeeded) {
        match operation {
            Operation::Range(request) => {
                state.readable(request.revision)?;
            }
            Operation::Put(request) => check_put(view, request)?,
            Operation::DeleteRange(_) => {}
            Operation::Txn(inner) => check(view, state, inner, next(&mut within))?,
        }
    }
    Ok(())
}

/// Finds what a put needs and the state does not have.
pub(crate) fn check_put(view: &dyn View, request: &PutRequest) -> Result<(), StoreError> {
    if request.lease.is_some() && lease::ttl_seconds(view, request.lease)?.is_none() {
        return Err(KvError::LeaseNotFound { id: request.lease }.into());
    }
    let keeps = request.ignore_value || request.ignore_lease;
    if keeps && versions::current(view, &request.key)?.is_none() {
        return Err(KvError::KeyNotFound.into());
    }
    Ok(())
}

/// Runs the planned branches.
pub(crate) fn run(
    writer: &mut Writer<'_, '_>,
    request: &TxnRequest,
    plan: &Plan,
) -> Result<TxnResponse, StoreError> {
    let mut within = plan.within.iter();
    let mut responses = Vec::new();
    for operation in branch(request, plan.succeeded) {
        responses.push(match operation {
            Operation::Range(request) => OperationResponse::Range(writer.range(request)?),
            Operation::Put(request) => OperationResponse::Put(writer.put(request.clone())?),
            Operation::DeleteRange(request) => {
                OperationResponse::DeleteRange(writer.delete_range(request)?)
            }
            Operation::Txn(inner) => OperationResponse::Txn(run(writer, inner, next(&mut within))?),
        });
    }
    Ok(TxnResponse { header: writer.header(), succeeded: plan.succeeded, responses })
}

/// Runs a transaction's [only put](Plan::only_put), and does not read its key again if a condition has.
pub(crate) fn run_only_put(
    writer: &mut Writer<'_, '_>,
    put: &PutRequest,
    plan: Plan,
) -> Result<TxnResponse, StoreError> {
    let Plan { succeeded, compared, .. } = plan;
    let response = if let Some(compared) = compared.filter(|compared| compared.key == put.key) {
        writer.put_over(put.clone(), compared.version)?
    } else {
        writer.put(put.clone())?
    };
    let responses = vec![OperationResponse::Put(response)];
    Ok(TxnResponse { header: writer.header(), succeeded, responses })
}

fn branch(request: &TxnRequest, succeeded: bool) -> &[Operation] {
    if succeeded { &request.success } else { &request.failure }
}

fn next<'a>(plans: &mut core::slice::Iter<'a, Plan>) -> &'a Plan {
    plans.next().expect("a plan has one part for each transaction within its branch")
}

/// Whether a condition holds for each key of its span; for none at all, whether it holds for a key
/// that does not exist.
fn holds_for_span(view: &dyn View, compare: &Compare) -> Result<bool, TableError> {
    let mut any = false;
    for version in versions::currents(view, &compare.span(), Order::Ascending) {
        any = true;
        if !holds_for(view, compare, Some(&version?))? {
            return Ok(false);
        }
    }
    Ok(any || holds_for(view, compare, None)?)
}

/// Whether a condition holds for a key that has this version, or does not exist.
fn holds_for(
    view: &dyn View,
    compare: &Compare,
    version: Option<&Version>,
) -> Result<bool, TableError> {
    let needs_value = matches!(compare.target, CompareTarget::Value(_));
    Ok(match version {
        Some(version) if needs_value => matches(compare, &version.whole(view)?),
        Some(version) => matches(compare, version.head()),
        // The value of a key that does not exist is not comparable, not even as "not equal".
        None => !needs_value && matches(compare, &KeyValue::default()),
    })
}

fn matches(compare: &Compare, kv: &KeyValue) -> bool {
    // An operand below zero is below every number of a record.
    let number = |record: u64, operand: i64| i128::from(record).cmp(&i128::from(operand));
    let order = match &compare.target {
        CompareTarget::Version(operand) => number(kv.version, *operand),
        CompareTarget::CreateRevision(operand) => number(kv.create_revision.get(), *operand),
        CompareTarget::ModRevision(operand) => number(kv.mod_revision.get(), *operand),
        CompareTarget::Value(operand) => kv.value.cmp(operand),
        CompareTarget::Lease(operand) => kv.lease.cmp(operand),
    };
    match compare.result {
        CompareResult::Equal => order.is_eq(),
        CompareResult::NotEqual => order.is_ne(),
        CompareResult::Greater => order.is_gt(),
        CompareResult::Less => order.is_lt(),
    }
}
