//! Which fields of a manifest act, which are taken without effect, and which are refused: one list for each kind.
//!
//! The check of what users write, the words of a refusal and the table that `stormglass schema KIND` prints come from these
//! lists alone. Rule: a field that no list names is refused, so that none is left out in silence; one that would change how
//! a run ends either acts or is refused. What controllers write is their own affair: only what users send is judged. Whether
//! a type knows a field at all is for [`super::strict`].

mod fluid;
mod jvm;
mod kubernetes;
mod page;

use std::fmt;

use serde_json::Value;

pub use fluid::{DATASET_ALONE, RUNTIME_ALONE};
#[doc(hidden)]
pub use jvm::{JvmProperty, jvm_properties, with_jvm_properties};
pub use page::{page, pages};

/// What becomes of a field.
enum Rule {
    /// It acts, whatever is in it.
    Acts,
    /// It acts as far as the fields in it do, or those in each of its items.
    In(&'static Fields),
    /// It is taken, and has no effect.
    Idle,
    /// It acts if it says one of these words, and has no effect otherwise.
    ActsAs(&'static str),
    /// It is refused unless it says one of these words; why.
    Only(&'static str, &'static str),
    /// It acts if it has this text in it, and has no effect otherwise.
    ActsWith(&'static str),
    /// It acts beside a field that says this word, and is refused without; why.
    Beside(&'static str, &'static str, &'static str),
    /// Options of a JVM. One that sets a property of the cache counts as that property; the others have no effect.
    JvmOptions,
    /// The first rule is for the pods of the cache. The second is for pods whose containers run real programs.
    ByPods(&'static Rule, &'static Rule),
}

/// Names, separated by spaces, and what becomes of them; the first that fits counts. `*` stands for any text.
type Fields = [(&'static str, Rule)];

/// Why a field is refused that no list names.
const NOT_BUILT: &str = "it is not simulated";

/// Where a field is: names, and numbers of items.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place(pub Vec<String>);

impl Place {
    /// Takes the field out of its object.
    pub fn take_from(&self, object: &mut Value) {
        let Some((name, way)) = self.0.split_last() else { return };
        let mut value = object;
        for step in way {
            let next = match value {
                Value::Array(items) => step.parse::<usize>().ok().and_then(|at| items.get_mut(at)),
                Value::Object(fields) => fields.get_mut(step),
                _ => None,
            };
            let Some(next) = next else { return };
            value = next;
        }
        if let Value::Object(fields) = value {
            fields.remove(name);
        }
    }
}

impl fmt::Display for Place {
    /// As upstream: `spec.containers[0].image`, `spec.properties[a.b]`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, step) in self.0.iter().enumerate() {
            let plain = !step.contains('.') && !step.starts_with(|c: char| c.is_ascii_digit());
            match (i, plain) {
                (0, _) => f.write_str(step)?,
                (_, true) => write!(f, ".{step}")?,
                (_, false) => write!(f, "[{step}]")?,
            }
        }
        Ok(())
    }
}

/// A field that would change how a run ends, and is not built.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// Where it is.
    pub place: Place,
    /// Why, without a full stop.
    pub why: &'static str,
}

/// What is to be said about the fields of an object.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Judged {
    /// Those without effect.
    pub idle: Vec<Place>,
    /// Those that are refused.
    pub refused: Vec<Refused>,
}

impl Judged {
    /// Brings it together with the fields that the kind's type does not know: one that the list names, and that does not act, is
    /// known after all; any other is a slip, and not refused for what it would do.
    pub fn settle(&mut self, kind: &str, unknown: &mut Vec<String>) {
        unknown.retain(|field| {
            let (fields, name) = list_at(kind, field);
            matches!(rule(fields, name).map(|rule| rule.for_pods(false)), None | Some(Rule::Acts))
        });
        self.refused.retain(|field| !unknown.contains(&field.place.to_string()));
    }
}

/// Judges what a user wrote: an object of that kind, or a merge patch of one. A kind without a list is its programs' own.
pub fn judge(kind: &str, object: &Value) -> Judged {
    judge_for(kind, object, false)
}

/// As [`judge`]. With `has_programs`, the containers of the pods run real programs.
#[doc(hidden)]
pub fn judge_for(kind: &str, object: &Value, has_programs: bool) -> Judged {
    let mut judged = Judged::default();
    if let Some(fields) = fields_of(kind) {
        walk(Subject { kind, has_programs }, object, fields, &mut Vec::new(), &mut judged);
    }
    judged
}

#[derive(Clone, Copy)]
struct Subject<'a> {
    kind: &'a str,
    has_programs: bool,
}

impl Rule {
    const fn for_pods(&self, has_programs: bool) -> &Self {
        match self {
            Self::ByPods(_, own) if has_programs => own,
            Self::ByPods(own, _) => own,
            other => other,
        }
    }
}

/// The names that a list has beside a field, by the path of that.
pub fn beside(kind: &str, path: &str) -> Vec<&'static str> {
    let names = list_at(kind, path).0.iter().flat_map(|(names, _)| names.split_whitespace());
    names.filter(|name| !name.contains('*')).collect()
}

/// The list that a field of that path, such as `spec.mounts[0].name`, belongs to, and the field's name.
fn list_at<'p>(kind: &str, path: &'p str) -> (&'static Fields, &'p str) {
    let steps = path.split(['.', '[', ']']);
    let mut steps = steps.filter(|step| !step.is_empty() && !step.starts_with(|c: char| c.is_ascii_digit()));
    let (mut fields, mut name) = (fields_of(kind).unwrap_or_default(), steps.next().unwrap_or_default());
    for step in steps {
        fields = match rule(fields, name).map(|rule| rule.for_pods(false)) {
            Some(Rule::In(inner)) => inner,
            _ => &[],
        };
        name = step;
    }
    (fields, name)
}

fn rule(fields: &'static Fields, name: &str) -> Option<&'static Rule> {
    fields.iter().find(|(names, _)| says(names, name)).map(|(_, rule)| rule)
}

fn fields_of(kind: &str) -> Option<&'static Fields> {
    let mut all = kubernetes::KINDS.iter().chain(fluid::KINDS);
    all.find(|(name, _)| *name == kind).map(|(_, fields)| *fields)
}

fn walk(subject: Subject<'_>, value: &Value, fields: &'static Fields, at: &mut Vec<String>, judged: &mut Judged) {
    match value {
        Value::Array(items) => {
            for (i, item) in items.iter().enumerate() {
                at.push(i.to_string());
                walk(subject, item, fields, at, judged);
                at.pop();
            }
        }
        Value::Object(own) => {
            // A patch gives orders in fields such as `$patch`.
            for (name, value) in own.iter().filter(|(name, value)| !is_nothing(value) && !name.starts_with('$')) {
                at.push(name.clone());
                let why = match rule(fields, name).map(|rule| rule.for_pods(subject.has_programs)) {
                    Some(Rule::Acts | Rule::ByPods(..)) => None,
                    Some(Rule::In(inner)) => {
                        walk(subject, value, inner, at, judged);
                        None
                    }
                    Some(Rule::Only(words, why)) => (!says(words, &text(value))).then_some(*why),
                    Some(Rule::ActsWith(word)) if text(value).contains(word) => None,
                    Some(Rule::ActsAs(words)) if says(words, &text(value)) => None,
                    Some(Rule::Idle | Rule::ActsWith(_) | Rule::ActsAs(_)) => {
                        judged.idle.push(Place(at.clone()));
                        None
                    }
                    Some(Rule::Beside(other, word, why)) => {
                        own.get(*other).is_none_or(|other| text(other) != *word).then_some(*why)
                    }
                    Some(Rule::JvmOptions) => {
                        jvm::judge(subject.kind, value, at, judged);
                        None
                    }
                    // What is switched off asks for nothing.
                    None => (!matches!(text(value).as_str(), "false" | "0")).then_some(NOT_BUILT),
                };
                judged.refused.extend(why.map(|why| Refused { place: Place(at.clone()), why }));
                at.pop();
            }
        }
        _ => {}
    }
}

fn is_nothing(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Whether one of the words fits the text.
fn says(words: &str, text: &str) -> bool {
    words.split_whitespace().any(|word| fits(word, text))
}

fn fits(pattern: &str, text: &str) -> bool {
    let Some((head, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(tail) = text.strip_prefix(head) else { return false };
    rest.is_empty() || tail.char_indices().any(|(at, _)| fits(rest, &tail[at..]))
}

#[cfg(test)]
mod tests;
