//! Conditions on objects, as `kubectl wait` takes them.

use serde_json::Value;
use stormglass_kube::kind::Kinds;
use stormglass_kube::kubectl::jsonpath;
use stormglass_lab::Sim;

use crate::Cluster;
use crate::machines::host_of;
use crate::plane::{list, text};

const FORM: &str =
    "write `TYPE/NAME --for=condition=NAME`, `--for=jsonpath={.PATH}=VALUE`, `--for=create` or `--for=delete`";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// The type of the object, as it was written.
    pub(crate) kind: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
    test: Test,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Test {
    Exists,
    IsGone,
    /// The status of the condition with this type.
    Status {
        kind: String,
        wanted: String,
    },
    /// Without a value, the field must only exist.
    Field {
        path: String,
        wanted: Option<String>,
    },
}

impl Test {
    fn parse(written: &str) -> Result<Self, String> {
        Ok(match written.split_once('=') {
            None if written == "create" => Self::Exists,
            None if written == "delete" => Self::IsGone,
            Some(("condition", rest)) => {
                let (kind, wanted) = rest.split_once('=').unwrap_or((rest, "True"));
                Self::Status { kind: kind.into(), wanted: wanted.into() }
            }
            Some(("jsonpath", rest)) => {
                let (path, wanted) = match rest.rsplit_once("}=") {
                    Some((path, wanted)) => (format!("{path}}}"), Some(wanted.into())),
                    None => (rest.into(), None),
                };
                if !path.starts_with('{') {
                    return Err(FORM.into());
                }

                jsonpath::render(&path, &Value::Null).map_err(|why| format!("its path: {why}"))?;
                Self::Field { path, wanted }
            }
            _ => return Err(FORM.into()),
        })
    }

    /// None if it holds.
    fn why_unmet(&self, object: Option<&Value>) -> Option<String> {
        let Some(object) = object else { return (*self != Self::IsGone).then(|| "it does not exist".into()) };

        match self {
            Self::Exists => None,
            Self::IsGone => Some("it still exists".into()),
            Self::Status { kind, wanted } => {
                let all = list(&object["status"]["conditions"]);
                let Some(own) = all.iter().find(|own| text(&own["type"]).eq_ignore_ascii_case(kind)) else {
                    let others = Vec::from_iter(all.iter().map(|other| text(&other["type"])));
                    return Some(format!("it has no condition `{kind}`; its conditions are {others:?}"));
                };

                let observed = own["observedGeneration"].as_u64().or(object["status"]["observedGeneration"].as_u64());
                if observed.is_some_and(|observed| Some(observed) < object["metadata"]["generation"].as_u64()) {
                    return Some(format!("its condition `{kind}` is of an older generation"));
                }
                let status = text(&own["status"]);
                (!status.eq_ignore_ascii_case(wanted)).then(|| format!("its condition `{kind}` is {status}"))
            }
            Self::Field { path, wanted } => {
                let value = jsonpath::render(path, object).unwrap_or_default();
                match wanted {
                    Some(wanted) if object["kind"] == "Secret" => {
                        (value != *wanted).then(|| format!("{path} has another value"))
                    }
                    Some(wanted) => (value != *wanted).then(|| format!("{path} is {value:?}, and not {wanted:?}")),
                    None => value.is_empty().then(|| format!("it has no {path}")),
                }
            }
        }
    }
}

impl Condition {
    /// From the arguments of `kubectl wait`.
    pub fn parse(words: &[String]) -> Result<Self, String> {
        let mut object = None;
        let mut test = None;
        let mut namespace = "default";

        let mut words = words.iter().map(String::as_str);
        while let Some(word) = words.next() {
            if !word.starts_with('-') && object.is_none() {
                object = Some(word.split_once('/').ok_or(FORM)?);
                continue;
            }

            let (flag, value) = word.split_once('=').or_else(|| Some((word, words.next()?))).ok_or(FORM)?;
            match flag {
                "--for" if test.is_none() => test = Some(Test::parse(value)?),
                "-n" | "--namespace" => namespace = value,
                _ => return Err(format!("it takes one object, one `--for` and `-n`, and not `{flag}`")),
            }
        }

        let ((kind, name), test) = object.zip(test).ok_or(FORM)?;
        Ok(Self { kind: kind.into(), namespace: namespace.into(), name: name.into(), test })
    }

    /// None if it holds for this object.
    pub(crate) fn why_unmet(&self, object: Option<&Value>) -> Option<String> {
        self.test.why_unmet(object)
    }

    /// As `TYPE/NAME`.
    pub fn subject(&self) -> String {
        format!("{}/{}", self.kind, host_of(&self.namespace, &self.name))
    }
}

/// A condition that a cluster must meet to be ready.
pub struct Required {
    condition: Condition,
    /// The word for the control plane's objects of that type.
    word: String,
}

impl Cluster {
    /// From now on, the cluster is ready only while this condition holds.
    pub fn require(&self, sim: &Sim, condition: Condition) -> Result<(), String> {
        let word = match self.plane.as_real() {
            Some(real) => real.follow(sim, &condition.kind)?,
            None if Kinds::of_charts().by_word(&condition.kind).is_some() => condition.kind.clone(),
            None => return Err(format!("the API server has no resource type `{}`", condition.kind)),
        };
        self.required.borrow_mut().push(Required { condition, word });
        Ok(())
    }

    /// The objects whose conditions do not hold, each with the reason. With `may_change`, an object may still be
    /// created or deleted.
    pub fn unmet_conditions(&self, may_change: bool) -> Vec<(String, String)> {
        let mut unmet = Vec::new();

        for Required { condition: Condition { kind, namespace, name, test }, word } in self.required.borrow().iter() {
            let objects = self.plane.objects(word);
            let object =
                objects.iter().find(|own| own.name == *name && [namespace, ""].contains(&own.namespace.as_str()));
            if may_change && (object.is_none() || *test == Test::IsGone) {
                continue;
            }

            let why = test.why_unmet(object.map(|object| &object.value));
            unmet.extend(why.map(|why| (format!("{kind}/{}", host_of(namespace, name)), why)));
        }
        unmet
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse(line: &str) -> Result<Condition, String> {
        Condition::parse(&Vec::from_iter(line.split(' ').map(String::from)))
    }

    #[test]
    fn a_condition_holds_as_for_kubectl() {
        let conditions =
            json!([{"type": "Ready", "status": "True"}, {"type": "Old", "status": "True", "observedGeneration": 1}]);
        let object =
            json!({"metadata": {"generation": 2}, "status": {"phase": "Bound", "size": 3, "conditions": conditions}});

        for (flags, holds) in [
            ("--for=condition=ready", true),
            ("--for condition=Ready=False", false),
            ("--for=condition=Old", false),
            ("--for=condition=Other", false),
            ("--for=jsonpath={.status.phase}=Bound -n a", true),
            ("--for=jsonpath={.status.size}=3", true),
            ("--for=jsonpath={.status.size}=4", false),
            ("--for=jsonpath={.status.conditions[?(@.type==\"Ready\")].status}=True", true),
            ("--for=jsonpath={.status.leader}", false),
            ("--for=create", true),
            ("--for=delete", false),
        ] {
            let test = parse(&format!("store/a {flags}")).unwrap().test;
            assert_eq!(test.why_unmet(Some(&object)).is_none(), holds, "{flags}");
            assert_eq!(test.why_unmet(None).is_none(), flags == "--for=delete", "{flags}");
        }
    }

    #[test]
    fn a_line_that_kubectl_would_read_otherwise_is_refused() {
        for line in [
            "store/a",
            "store a --for=create",
            "store/a store/b --for=create",
            "store/a --for=ready",
            "store/a --for=create --all",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
