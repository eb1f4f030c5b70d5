//! The search for an order: depth first over the calls that may come next, never twice from the same calls and state.

use std::collections::{BTreeMap, BTreeSet};

use super::{Model, NoOrder, Operation};

/// States looked at before the search gives up: some seconds.
const STATES_MAX: usize = 2_000_000;

/// Which calls stand in the order already.
type Placed = Vec<u64>;

fn has(placed: &Placed, at: usize) -> bool {
    placed[at / 64] >> (at % 64) & 1 == 1
}

/// The calls of each key.
type Keys<'a, C, A> = BTreeMap<String, Vec<&'a Operation<C, A>>>;

/// Checks each key alone.
pub(super) fn check<M: Model>(
    operations: &[Operation<M::Call, M::Answer>],
    model: &M,
) -> Result<(), NoOrder<M::Call, M::Answer>> {
    let mut keys: Keys<'_, M::Call, M::Answer> = BTreeMap::new();
    for operation in operations {
        keys.entry(M::key(&operation.call)).or_default().push(operation);
    }
    keys.into_iter().try_for_each(|(key, operations)| one(key, &operations, model))
}

/// A choice that was made: the call, the state before it, and where to look for another one.
struct Step<M> {
    before: M,
    chosen: usize,
}

fn one<M: Model>(
    key: String,
    all: &[&Operation<M::Call, M::Answer>],
    model: &M,
) -> Result<(), NoOrder<M::Call, M::Answer>> {
    let answered = all.iter().filter(|o| o.answer.is_some()).count();
    let mut placed: Placed = vec![0; all.len().div_ceil(64)];
    let mut state = model.clone();
    let mut steps: Vec<Step<M>> = Vec::new();
    let mut known: BTreeSet<(Placed, M)> = BTreeSet::new();
    let mut longest: (usize, Vec<usize>) = (0, Vec::new());
    let (mut settled, mut from) = (0, 0);
    while settled < answered {
        // Whoever was called after another one had its answer cannot stand before it. Calls are in the order of `called`.
        let open = |at: &usize| !has(&placed, *at);
        let end = (0..all.len()).filter(open).map(|at| all[at].returned).min().unwrap_or(u64::MAX);
        let mut next = None;
        for at in (from..all.len()).take_while(|at| all[*at].called < end).filter(open) {
            let mut after = state.clone();
            let answer = after.apply(&all[at].call);
            // Nobody saw it, and it changed nothing: whether it ever came makes no difference.
            if all[at].answer.is_none() && after == state {
                continue;
            }
            // The same holds for an unanswered call right before this one, if this one goes the same way without it.
            let needless = |last: &Step<M>| {
                let mut without = last.before.clone();
                without.apply(&all[at].call) == answer && without == after
            };
            if steps.last().is_some_and(|last| all[last.chosen].answer.is_none() && needless(last)) {
                continue;
            }
            if all[at].answer.as_ref().is_none_or(|seen| *seen == answer) {
                let mut with = placed.clone();
                with[at / 64] |= 1 << (at % 64);
                if known.insert((with.clone(), after.clone())) {
                    next = Some((at, with, after));
                    break;
                }
            }
        }
        if let Some((chosen, with, after)) = next {
            settled += usize::from(all[chosen].answer.is_some());
            steps.push(Step { before: std::mem::replace(&mut state, after), chosen });
            (placed, from) = (with, 0);
            if settled > longest.0 {
                longest = (settled, steps.iter().map(|step| step.chosen).collect());
            }
            if known.len() <= STATES_MAX {
                continue;
            }
        } else if let Some(Step { before, chosen }) = steps.pop() {
            settled -= usize::from(all[chosen].answer.is_some());
            placed[chosen / 64] &= !(1 << (chosen % 64));
            (state, from) = (before, chosen + 1);
            continue;
        }
        return Err(no_order(key, all, &longest.1, known.len() > STATES_MAX));
    }
    Ok(())
}

fn no_order<C: Clone, A: Clone>(
    key: String,
    all: &[&Operation<C, A>],
    order: &[usize],
    undecided: bool,
) -> NoOrder<C, A> {
    let left = || (0..all.len()).filter(|at| !order.contains(at));
    let end = left().map(|at| all[at].returned).min().unwrap_or(u64::MAX);
    let stuck = left().filter(|at| all[*at].called < end && all[*at].answer.is_some());
    let operation = |at: usize| all[at].clone();
    let (stuck, order) = (stuck.map(operation).collect(), order.iter().copied().map(operation).collect());
    NoOrder { key, order, stuck, undecided }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use crate::base::SimTime;

    use super::super::{History, Queue, Register, Turn, Value};
    use super::*;

    type Op = Operation<Value<u8>, u8>;

    fn op(client: u64, call: Value<u8>, answer: Option<u8>, called: u64, returned: u64) -> Op {
        Operation { client, call, answer, called, returned, at: SimTime::ZERO }
    }

    #[test]
    fn what_happened_at_once_may_stand_in_any_order_and_what_did_not_may_not() {
        let write = |answer, called, returned| op(1, Value::Write(7), answer, called, returned);
        let read = |seen, called, returned| op(2, Value::Read, Some(seen), called, returned);
        let never = u64::MAX;
        for (history, fits) in [
            (vec![write(Some(7), 1, 4), read(0, 2, 3)], true),
            (vec![write(Some(7), 1, 4), read(7, 2, 3)], true),
            (vec![write(Some(7), 1, 2), read(0, 3, 4)], false),
            (vec![read(7, 1, 2), write(Some(7), 3, 4)], false),
            // Without an answer it may come late, or never, and not go away again.
            (vec![write(None, 1, never), read(0, 2, 3), read(7, 4, 5)], true),
            (vec![write(None, 1, never), read(0, 2, 3)], true),
            (vec![write(None, 1, never), read(7, 2, 3), read(0, 4, 5)], false),
        ] {
            assert_eq!(check(&history, &Register(0)).is_ok(), fits, "{history:?}");
        }
    }

    #[test]
    fn reads_without_an_answer_cost_nothing() {
        let mut history = vec![op(0, Value::Write(7), None, 1, u64::MAX)];
        history.extend((2..200).map(|n| op(n, Value::Read, None, n, u64::MAX)));
        history.push(op(200, Value::Read, Some(0), 200, 201));
        assert_eq!(check(&history, &Register(0)), Ok(()));
    }

    #[test]
    fn writes_without_an_answer_are_not_tried_in_every_order() {
        let mut history: Vec<Op> = (1..60).map(|n| op(n, Value::Write(n as u8), None, n, u64::MAX)).collect();
        history.extend([op(0, Value::Read, Some(50), 60, 61), op(0, Value::Read, Some(3), 62, 63)]);
        assert_eq!(check(&history, &Register(0)), Ok(()));
        history.push(op(0, Value::Read, Some(50), 64, 65));
        assert!(!check(&history, &Register(0)).unwrap_err().undecided);
    }

    #[test]
    fn what_was_popped_twice_is_found() {
        for (second, fits) in [(None, true), (Some(1), false)] {
            let history = History::default();
            history.call(0, Turn::Push(1)).returned(None);
            history.call(1, Turn::Pop).returned(Some(1));
            history.call(2, Turn::Pop).returned(second);
            assert_eq!(history.check(&Queue::default()).is_ok(), fits);
        }
    }

    /// Every order, one after the other.
    fn naive(left: &[Op], state: u8) -> bool {
        let end = left.iter().map(|o| o.returned).min().unwrap_or(u64::MAX);
        left.iter().all(|o| o.answer.is_none())
            || (0..left.len()).filter(|at| left[*at].called < end).any(|at| {
                let mut model = Register(state);
                let answer = model.apply(&left[at].call);
                let rest: Vec<Op> = left[..at].iter().chain(&left[at + 1..]).cloned().collect();
                left[at].answer.is_none_or(|seen| seen == answer) && naive(&rest, model.0)
            })
    }

    proptest! {
        #[test]
        fn it_agrees_with_trying_every_order(calls in prop::collection::vec((0u8..3, 0u8..3, 0u64..12, 1u64..6, 0u8..5), 0..7)) {
            let mut history: Vec<Op> = Vec::new();
            for (n, (value, seen, called, took, fate)) in calls.into_iter().enumerate() {
                let call = if value == 0 { Value::Read } else { Value::Write(value) };
                let answer = if value == 0 { seen } else { value };
                // No two moments are the same.
                let moment = |at: u64| at * 16 + n as u64;
                let returned = if fate == 0 { u64::MAX } else { moment(called + took) };
                history.push(op(n as u64, call, (fate > 0).then_some(answer), moment(called), returned));
            }
            history.sort_by_key(|o| o.called);
            prop_assert_eq!(check(&history, &Register(0)).is_ok(), naive(&history, 0));
        }
    }
}
