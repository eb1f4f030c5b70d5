//! How the end of a run differs from the ends of two runs without faults.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_kernel::runtime::matches;

use super::{Deletion, Fields, HIDDEN, Snapshot};

/// The most lines of a diff, and the most characters of a value in it.
const MOST_LINES: usize = 12;
const WIDTH: usize = 80;

/// The ends of two runs without faults. What differs between them is not compared.
pub struct CalmRuns {
    pub ends: [Snapshot; 2],
    /// Patterns of `TYPE/NAME`, and of `TYPE/NAME:FIELD`, that are not compared either.
    pub ignored: Vec<String>,
    /// What an operator would have deleted without any fault, had the next change not come first.
    pub overtaken: Vec<Deletion>,
}

pub struct Difference {
    /// The first resource that differs.
    pub resource: String,
    /// The first object that differs, as `TYPE/NAME`.
    pub subject: String,
    /// The first field of that object that differs, or what is wrong with the whole object.
    pub place: String,
    /// `-` marks what the calm runs have, and `+` what this run has.
    pub diff: String,
}

type Objects = BTreeMap<String, Fields>;

/// One object or one field that differs.
struct Deviation {
    /// As `TYPE/NAME`.
    subject: String,
    /// The path of the field, or what is wrong with the whole object.
    place: String,
    lines: Vec<String>,
}

impl Deviation {
    fn of_object(sign: char, subject: String) -> Self {
        let place = if sign == '-' { "a missing object" } else { "an extra object" };
        Self { lines: vec![format!("{sign} {subject}")], subject, place: place.into() }
    }
}

impl CalmRuns {
    /// Whether the scenario's own programs have made the same writes in all three runs.
    pub fn has_same_writes(&self, run: &Snapshot) -> bool {
        self.ends.iter().all(|calm| calm.writes_of_clients == run.writes_of_clients)
    }

    pub fn difference(&self, run: &Snapshot) -> Option<Difference> {
        let all = [&self.ends[0], &self.ends[1], run];

        let mut first = None;
        let mut lines = Vec::new();
        for resource in BTreeSet::from_iter(all.iter().flat_map(|end| end.objects.keys())) {
            for deviation in self.deviations_of(resource, run) {
                lines.extend(deviation.lines);
                first.get_or_insert((resource.clone(), deviation.subject, deviation.place));
            }
        }

        if lines.len() > MOST_LINES {
            let more = lines.split_off(MOST_LINES).len();
            lines.push(format!("and {more} more lines"));
        }
        let (resource, subject, place) = first?;
        Some(Difference { resource, subject, place, diff: lines.join("\n  ") })
    }

    pub(super) fn is_ignored(&self, subject: &str) -> bool {
        self.ignored.iter().any(|pattern| matches(pattern, subject))
    }

    /// Those of the objects of one resource.
    fn deviations_of(&self, resource: &str, end: &Snapshot) -> Vec<Deviation> {
        let none = Objects::new();
        let [calm, other, run] =
            [&self.ends[0], &self.ends[1], end].map(|own| own.objects.get(resource).unwrap_or(&none));

        let kind = resource.split('.').next().unwrap_or(resource);
        let subject_of = |name: &String| format!("{kind}/{name}");
        let is_compared = |name: &&String| !self.is_ignored(&subject_of(name));
        let is_certain = |name: &&String| calm.contains_key(*name) && other.contains_key(*name);

        let mut all = Vec::new();
        for name in calm.keys().filter(is_compared).filter(is_certain) {
            match run.get(name) {
                Some(own) => all.extend(self.of_fields(&subject_of(name), [&calm[name], &other[name], own], end)),
                None => all.push(Deviation::of_object('-', subject_of(name))),
            }
        }

        // Where the calm runs have objects of different names, such as random ones, only the number of those counts.
        let [of_calm, of_other, of_run] = [calm, other, run]
            .map(|all| Vec::from_iter(all.keys().filter(is_compared).filter(|name| !is_certain(name))));
        if of_run.len() > of_calm.len().max(of_other.len()) {
            all.extend(of_run.iter().map(|name| Deviation::of_object('+', subject_of(name))));
        } else if of_run.len() < of_calm.len().min(of_other.len()) {
            all.extend(of_calm.iter().map(|name| Deviation::of_object('-', subject_of(name))));
        }
        all
    }

    fn of_fields(&self, subject: &str, [calm, other, run]: [&Fields; 3], end: &Snapshot) -> Vec<Deviation> {
        let mut all = Vec::new();

        for path in BTreeSet::from_iter(calm.keys().chain(run.keys())) {
            // A field with a random value must still be there.
            let is_missing = other.contains_key(path) && !run.contains_key(path);
            let differs = is_missing || calm.get(path) == other.get(path) && calm.get(path) != run.get(path);
            if !differs || self.is_ignored(&format!("{subject}:{path}")) {
                continue;
            }
            if let Some((wanted, own)) = calm.get(path).zip(run.get(path))
                && self.differ_in_versions_only(wanted, own, end)
            {
                continue;
            }

            let mut lines = Vec::new();
            for (sign, fields) in [('-', calm), ('+', run)] {
                lines.extend(fields.get(path).map(|value| format!("{sign} {subject}:{path}: {}", shown(value))));
            }
            all.push(Deviation { subject: subject.into(), place: path.clone(), lines });
        }
        all
    }

    /// Whether two texts differ only where each has a `resourceVersion` of the same object.
    fn differ_in_versions_only(&self, calm: &str, run: &str, end: &Snapshot) -> bool {
        let [of_calm, of_run] = [calm, run].map(|text| {
            Vec::from_iter(text.as_bytes().chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit()))
        });
        let are_versions = |(wanted, own): (&&[u8], &&[u8])| {
            let owner = owner_of_version(&self.ends[0], wanted);
            wanted == own || owner.is_some() && owner == owner_of_version(end, own)
        };

        of_calm.len() == of_run.len() && of_calm.iter().zip(&of_run).all(are_versions)
    }
}

fn owner_of_version<'s>(end: &'s Snapshot, digits: &[u8]) -> Option<&'s String> {
    end.versions.get(&str::from_utf8(digits).ok()?.parse().ok()?)
}

fn shown(value: &str) -> String {
    if value.starts_with(HIDDEN) {
        return HIDDEN.into();
    }

    // A secret must be masked before it is cut.
    let whole = stormglass_lab::__private::masked(value).escape_debug().to_string().replace("\\\"", "\"");
    if whole.len() > WIDTH { format!("{}...", &whole[..whole.floor_char_boundary(WIDTH)]) } else { whole }
}
