//! The model is each format by itself: values, messages and locations must be the same.

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Sample {
    name: String,
    count: Option<u8>,
    wide: Option<i128>,
    share: Option<f32>,
    letter: Option<char>,
    pair: Option<(bool, i16)>,
    #[serde(default)]
    steps: Vec<Step>,
    #[serde(default)]
    ports: BTreeMap<u16, Port>,
    either: Option<Either>,
    tagged: Option<Tagged>,
    free: Option<Value>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Step {
    Heal,
    Wait(u32),
    Link(String, String),
    Kill { target: String },
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(try_from = "u16")]
struct Port(u16);

impl TryFrom<u16> for Port {
    type Error = &'static str;

    fn try_from(number: u16) -> Result<Self, Self::Error> {
        if number == 0 { Err("0 is no port") } else { Ok(Self(number)) }
    }
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(untagged)]
enum Either {
    Number(u64),
    Texts(Vec<String>),
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Disk {
        size: u64,
        #[serde(flatten)]
        rest: BTreeMap<String, bool>,
    },
}

fn sample() -> Value {
    json!({
        "name": "a\nb", "count": 3, "wide": -9, "share": 0.1, "letter": "x", "pair": [true, -2],
        "steps": ["heal", {"wait": 5}, {"link": ["a", "b"]}, {"kill": {"target": "leader"}}],
        "ports": {"80": 8080}, "either": ["a"], "tagged": {"kind": "Disk", "size": 1, "local": true}, "free": {"a": [null, 1.5]},
    })
}

fn outcome<E: std::fmt::Display>(result: Result<Sample, E>) -> Result<Sample, String> {
    result.map_err(|error| error.to_string())
}

/// Checks that all three formats give what they give by themselves.
fn compare(json: &str, yaml: &str) {
    assert_eq!(outcome(super::from_json(json)), outcome(serde_json::from_str(json)), "{json}");

    if let Ok(value) = serde_json::from_str::<Value>(json) {
        assert_eq!(outcome(super::from_value(&value)), outcome(Sample::deserialize(&value)), "{json}");
    }

    let options = || serde_saphyr::options! { with_snippet: false, coerce_quoted_scalars: true };
    let direct = serde_saphyr::from_str_with_options(yaml, options());
    assert_eq!(outcome(super::from_yaml(yaml, options())), outcome(direct), "{yaml}");
}

#[test]
fn every_kind_of_field_is_read() {
    let read: Sample = super::from_value(&sample()).unwrap();
    assert_eq!(read.steps[3], Step::Kill { target: "leader".into() });
    compare(&sample().to_string(), &serde_saphyr::to_string(&sample()).unwrap());
}

#[test]
fn a_wrong_value_anywhere_gives_the_formats_own_error() {
    let places = "/name /count /wide /share /letter /pair /pair/1 /steps /steps/0 /steps/1/wait /steps/2/link /steps/3/kill/target \
                  /ports /ports/80 /either /tagged /tagged/kind /tagged/local /free";
    let values = json!([null, true, 0, -1, 300, 1.5, "", "text", [], [1, 2, 3], {}, {"other": 1}]);

    for place in places.split_whitespace() {
        for value in values.as_array().unwrap() {
            let mut changed = sample();
            *changed.pointer_mut(place).unwrap() = value.clone();
            compare(&changed.to_string(), &serde_saphyr::to_string(&changed).unwrap());
        }
    }
}

#[test]
fn several_documents_are_refused() {
    compare(r#"{"name": "a"} {}"#, "name: a\n---\nname: b\n");
}

proptest! {
    #[test]
    fn a_damaged_text_gives_the_formats_own_error(at: prop::sample::Index, cut in 0usize..12, put in "[a-z0-9:, {}\n\"-]{0,2}") {
        let damage = |mut text: String| {
            let start = at.index(text.len());
            text.replace_range(start..text.len().min(start + cut), &put);
            text
        };
        compare(&damage(sample().to_string()), &damage(serde_saphyr::to_string(&sample()).unwrap()));
    }
}
