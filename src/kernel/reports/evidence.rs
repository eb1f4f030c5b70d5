//! What a history shows beyond the absence of a violation: which operations have succeeded, and whether the data was
//! read after the last fault.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_lab::__private::{Covered, Lack};
use stormglass_lab::base::SimTime;

use super::calls::{Action, Function, Recorded, Text, is_ok};

/// The client library of earlier releases did not show this, and their plans have a copy of that library.
pub const OLD_REGISTERS: &str = "registers from before the last fault were read after it";

/// The numbers of the operations at which the phases of a scenario begin. A Rust test has no phases.
#[derive(Default, Clone, Copy)]
pub struct Phases {
    pub first_of_load: Option<usize>,
    pub first_final: Option<usize>,
}

/// `hosts` has the host of each client. `last_fault` has the last times at which a fault began and ended.
pub fn note(
    all: &[Recorded],
    hosts: &[String],
    phases: Phases,
    last_fault: Option<[SimTime; 2]>,
    covered: &mut Covered,
) {
    note_kinds(all, covered);

    if let Some(first) = phases.first_of_load {
        note_load(&all[first..phases.first_final.unwrap_or(all.len())], hosts, covered);
    }

    if let Some(last_fault) = last_fault {
        let [(before_start, after_start), (before, after)] =
            last_fault.map(|at| all.split_at(all.partition_point(|one| one.at < at)));

        // Clients that go on reading while a member is down have seen what its fault did to the others.
        let is_shown = note_registers(before, after, phases, covered);
        if !is_shown && note_registers(before_start, after_start, phases, covered) {
            let lack = Lack::optional("the registers after the end of the last fault; read them in `checks`");
            covered.require("registers were read after the end of the last fault", false, lack);
        }

        note_collections(all, after, covered);
        if !all.is_empty() {
            note_writes(before, after, covered);
        }
    }
}

fn note_kinds(all: &[Recorded], covered: &mut Covered) {
    let mut successes: BTreeMap<Function, u64> = BTreeMap::new();
    for one in all {
        *successes.entry(one.call.function).or_default() += u64::from(is_ok(one));
    }

    for (function, count) in successes {
        let name = function.name();
        covered.add_operations(name, count);

        let lack = Lack::required(format!("no `{name}` succeeded; see the errors in the clients' output"));
        covered.require(&format!("a `{name}` succeeded"), count > 0, lack);
    }
}

/// The setup and the checks can succeed although no client has reached a server.
fn note_load(load: &[Recorded], hosts: &[String], covered: &mut Covered) {
    const ADVICE: &str = "check the names and ports of their servers, and see the errors in their output";

    if !load.is_empty() {
        let has_writes = load.iter().any(|one| one.call.action.changes_data());
        let counts = |one: &Recorded| is_ok(one) && (one.call.action.changes_data() || !has_writes);

        let which = if has_writes { "write" } else { "operation" };
        let lack = Lack::required(format!("no {which} of the clients succeeded; {ADVICE}"));
        covered.require("the clients succeeded", load.iter().any(counts), lack);
    }

    let mut has_succeeded: BTreeMap<&String, bool> = BTreeMap::new();
    for one in load {
        *has_succeeded.entry(&hosts[one.client as usize]).or_default() |= is_ok(one);
    }
    if has_succeeded.values().any(|is_so| *is_so) {
        for (host, is_shown) in has_succeeded {
            let lack = Lack::optional(format!("no operation of the client on `{host}` succeeded"));
            covered.require(&format!("the client on `{host}` succeeded"), is_shown, lack);
        }
    }
}

/// A fault before the first write has nothing to lose, and a server that only answers reads has not recovered.
fn note_writes(before: &[Recorded], after: &[Recorded], covered: &mut Covered) {
    let has_write = |operations: &[Recorded]| operations.iter().any(|one| is_ok(one) && one.call.action.changes_data());

    let lack = Lack::optional("the loss of data, since no write came before the last fault");
    covered.require("a write succeeded before the last fault", has_write(before), lack);

    let lack = Lack::optional("whether writes succeed again, since none did after the last fault");
    covered.require("a write succeeded after the last fault", has_write(after), lack);
}

fn keys_of<'a>(operations: &'a [Recorded], functions: &[Function]) -> BTreeSet<&'a Text> {
    let succeeded = operations.iter().filter(|one| is_ok(one) && functions.contains(&one.call.function));
    succeeded.map(|one| &one.call.key).collect()
}

/// Returns whether a pass has the evidence that it needs.
fn note_registers(before: &[Recorded], after: &[Recorded], phases: Phases, covered: &mut Covered) -> bool {
    const WRITES: [Function; 2] = [Function::Write, Function::Cas];

    let written = keys_of(before, &WRITES);
    if written.is_empty() {
        return false;
    }

    // Only the first operation on a key can show that the fault has lost its value.
    let mut first_after: BTreeMap<&Text, Function> = BTreeMap::new();
    for one in after.iter().filter(|one| is_ok(one) && one.call.action.is_on_register()) {
        first_after.entry(&one.call.key).or_insert(one.call.function);
    }
    let has_old_value = written.iter().any(|key| first_after.get(key).is_some_and(|first| *first != Function::Write));

    // Clients that go on reading and writing a key meet an old value by chance. A check that writes first never does.
    let of_clients =
        &after[..after.partition_point(|one| phases.first_final.is_none_or(|first| one.call.number < first))];
    let have_clients_read = !keys_of(of_clients, &[Function::Read]).is_disjoint(&written);

    let unread = written.difference(&keys_of(after, &[Function::Read])).count();
    let is_shown = unread < written.len() && (has_old_value || have_clients_read);
    let lack = Lack::required(
        "no register from before the last fault was read after it; read the keys in `checks`, before any write",
    );
    covered.claim(OLD_REGISTERS, is_shown, lack);
    if !is_shown {
        return false;
    }

    let lack = Lack::optional(format!("{unread} of {} registers were not read after the last fault", written.len()));
    covered.require("every register was read after the last fault", unread == 0, lack);

    let lack = Lack::optional(
        "each register was written again before it was read, so a loss at the last fault would not show",
    );
    covered.require("a value from before the last fault was read", has_old_value, lack);
    true
}

fn note_collections(all: &[Recorded], after: &[Recorded], covered: &mut Covered) {
    let read = keys_of(after, &[Function::List, Function::Poll]);

    for (function, noun) in [(Function::Add, "set"), (Function::Append, "log")] {
        let filled = keys_of(all, &[function]);
        if !filled.is_empty() {
            let lack = Lack::required(format!("a {noun} was not read after the last fault; `list` it in `checks`"));
            covered.claim(&format!("each {noun} was read after the last fault"), filled.is_subset(&read), lack);
        }
    }

    // A reader goes on behind its last entry, so its `poll` does not see the loss of an earlier one.
    let logs = keys_of(all, &[Function::Append]);
    if !logs.is_empty() {
        let lack = Lack::optional("the loss of entries that a reader had polled already; `list` each log in `checks`");
        covered.require(
            "each log was listed after the last fault",
            logs.is_subset(&keys_of(after, &[Function::List])),
            lack,
        );
    }

    if !keys_of(all, &[Function::Txn]).is_empty() {
        let has_read =
            after.iter().any(|one| is_ok(one) && matches!(one.call.action, Action::Transaction { reads: true, .. }));
        let lack = Lack::required("no transaction has read a list after the last fault; read the lists in `checks`");
        covered.claim("transactions read lists after the last fault", has_read, lack);
    }
}
