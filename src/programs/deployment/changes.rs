//! The entries of `control_plane.changes` as the steps that a run takes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stormglass_lab::harness::value::Span;
use stormglass_programs_kube::{Condition, Write, documents};

use super::Deployment;
use super::suites::{self, Test};
use crate::scenario::control_plane::{Entry, TestEntry, split};

#[derive(Clone, Serialize, Deserialize)]
pub struct Change {
    /// What messages call it, such as `change 2`. No message has the words of a command.
    pub name: String,
    /// The place of its entry, counted from 1.
    pub entry: usize,
    pub action: Action,
    /// Whether it has a time of its own within `for`. Any other step follows the step before it at once.
    pub is_paced: bool,
    /// Whether an earlier step of its test is left out.
    pub follows_gap: bool,
    pub is_of_test: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Action {
    Kubectl(Vec<String>),
    /// The arguments of `kubectl wait`, which [`Condition`] can read.
    Wait(Vec<String>),
    Write(Write, InNamespace),
    /// Deletes by name or by labels, and waits until those objects are gone.
    Delete(InNamespace),
    /// The same for an object that an earlier test may have created.
    CleanUp(InNamespace),
    /// Waits until an object has these fields.
    Assert(InNamespace),
    /// Waits until no object has these fields.
    Deny(InNamespace),
    Sleep(Span),
}

#[derive(Clone, Serialize, Deserialize)]
pub struct InNamespace {
    pub object: Value,
    /// It counts if the object names none.
    pub namespace: String,
}

impl InNamespace {
    /// As `TYPE/NAME`, or as `TYPE` for an object without a name.
    pub fn subject(&self) -> String {
        let kind = self.object["kind"].as_str().unwrap_or_default().to_lowercase();
        self.object["metadata"]["name"].as_str().map_or(kind.clone(), |name| format!("{kind}/{name}"))
    }
}

impl Action {
    /// From the arguments of kubectl. A wait has the time of `ready_within`, whatever its `--timeout` says.
    pub fn of_command(words: Vec<String>) -> Self {
        if words.first().is_none_or(|verb| verb != "wait") {
            return Self::Kubectl(words);
        }

        let mut own = words[1..].to_vec();
        if let Some(place) = own.iter().position(|word| word == "--timeout") {
            own.drain(place..own.len().min(place + 2));
        }
        own.retain(|word| !word.starts_with("--timeout="));

        if Condition::parse(&own).is_ok() { Self::Wait(own) } else { Self::Kubectl(words) }
    }

    /// Whether it gives the operator time, and changes nothing.
    pub fn is_wait(&self) -> bool {
        match self {
            Self::Kubectl(words) => match &words[..] {
                [verb, object, ..] => verb == "wait" || verb == "rollout" && object == "status",
                _ => false,
            },
            Self::Write(..) | Self::Delete(_) | Self::CleanUp(_) => false,
            Self::Wait(_) | Self::Assert(_) | Self::Deny(_) | Self::Sleep(_) => true,
        }
    }
}

/// The kind, the name and the namespace in `create TYPE/NAME [-n NAMESPACE]`. kubectl has no such command.
fn created_object(words: &[String]) -> Option<[&str; 3]> {
    let (object, namespace) = match words {
        [verb, object] if verb == "create" => (object, "default"),
        [verb, object, flag, namespace] if verb == "create" && ["-n", "--namespace"].contains(&flag.as_str()) => {
            (object, namespace.as_str())
        }
        _ => return None,
    };

    let (kind, name) = object.split_once('/').filter(|_| !object.starts_with('-'))?;
    Some([kind, name, namespace])
}

/// Takes an object out of the manifests, so that the boot does not create it.
fn take_from_manifests(deployment: &mut Deployment, [kind, name, namespace]: [&str; 3]) -> Result<Value, String> {
    for place in 0..deployment.objects.len() {
        let text = &deployment.objects[place].text;
        let parsed = if text.contains(name) { documents(text).unwrap_or_default().pop() } else { None };
        let Some(object) = parsed else { continue };

        let has_kind = object["kind"].as_str().is_some_and(|own| own.eq_ignore_ascii_case(kind));
        let has_namespace = object["metadata"]["namespace"].as_str().unwrap_or("default") == namespace;
        if has_kind && has_namespace && object["metadata"]["name"] == name {
            deployment.objects.remove(place);
            return Ok(object);
        }
    }
    Err(format!(
        "the manifests have no object of the kind `{kind}` with the name `{name}` in the namespace `{namespace}`"
    ))
}

#[derive(Default)]
struct Reader {
    changes: Vec<Change>,
    /// The objects that have left the manifests. A later change may create one again.
    taken: BTreeMap<[String; 3], Value>,
    /// By namespace: the objects that the last test there has written.
    written: BTreeMap<String, Vec<InNamespace>>,
    /// All objects that tests have written, as `TYPE/NAME`.
    subjects: BTreeSet<String>,
}

/// Adds the steps of these entries to a deployment.
pub fn read(entries: &[Entry], deployment: &mut Deployment) -> Result<(), String> {
    let mut reader = Reader::default();

    for (entry, number) in entries.iter().zip(1..) {
        let read = match entry {
            Entry::Command(command) => split(command).and_then(|words| reader.add_command(words, number, deployment)),
            Entry::Test(own) => reader.add_tests(own, number, deployment),
        };
        read.map_err(|why| format!("control_plane: changes, entry {number}: {why}"))?;
    }

    deployment.changes = reader.changes;
    Ok(())
}

impl Reader {
    fn add_command(&mut self, words: Vec<String>, entry: usize, deployment: &mut Deployment) -> Result<(), String> {
        if words.first().is_none_or(|first| first == "kubectl") {
            return Err("write the arguments of kubectl, such as `scale statefulset/db --replicas=1`".into());
        }

        let action = match created_object(&words) {
            Some(identity) => {
                let key = identity.map(str::to_lowercase);
                if !self.taken.contains_key(&key) {
                    self.taken.insert(key.clone(), take_from_manifests(deployment, identity)?);
                }
                Action::Write(
                    Write::Apply,
                    InNamespace { object: self.taken[&key].clone(), namespace: "default".into() },
                )
            }
            None => Action::of_command(words),
        };

        let name = format!("change {entry}");
        let is_paced = !action.is_wait();
        self.changes.push(Change { name, entry, action, is_paced, follows_gap: false, is_of_test: false });
        Ok(())
    }

    fn add_tests(&mut self, own: &TestEntry, entry: usize, deployment: &mut Deployment) -> Result<(), String> {
        let paths = suites::find(&own.test);
        if paths.is_empty() {
            return Err(format!("{} has no test of Chainsaw or kuttl", own.test.display()));
        }

        for path in paths {
            let is_taken = |name: &str| self.written.contains_key(name);
            for test in suites::read(&path, own.namespace.as_deref(), &is_taken, deployment)? {
                self.add_test(test, entry);
            }
        }
        Ok(())
    }

    /// The objects of a test stay for the final comparison, unless a later test needs their namespace or their names.
    fn add_test(&mut self, test: Test, entry: usize) {
        let mut applied = Vec::new();
        for step in &test.steps {
            if let Action::Write(Write::Apply, own) = &step.action
                && own.object["metadata"]["name"].is_string()
            {
                applied.push(suites::identity_of(own.clone()));
            }
        }

        let mut obstacles = self.written.insert(test.namespace.clone(), applied.clone()).unwrap_or_default();
        obstacles.extend(applied.iter().filter(|own| self.subjects.contains(&own.subject())).cloned());
        self.subjects.extend(applied.iter().map(InNamespace::subject));

        let mut actions = Vec::from_iter(obstacles.into_iter().rev().map(Action::CleanUp));
        if test.namespace != "default" {
            let object = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": test.namespace}});
            actions.push(Action::Write(Write::Apply, InNamespace { object, namespace: String::new() }));
        }

        let name = format!("the start of the test `{}`", test.name);
        let mut steps = Vec::from_iter(actions.into_iter().map(|action| (name.clone(), action, false)));
        for step in test.steps {
            steps.push((
                format!("the step at {} of the test `{}`", step.place, test.name),
                step.action,
                step.follows_gap,
            ));
        }

        let mut follows_wait = true;
        for (name, action, follows_gap) in steps {
            let is_paced = follows_wait && !action.is_wait();
            follows_wait = action.is_wait() || matches!(action, Action::Delete(_));
            self.changes.push(Change { name, entry, action, is_paced, follows_gap, is_of_test: true });
        }
    }
}
