//! The expressions in Chainsaw's files. A text in parentheses is JMESPath, in which `$NAME` stands for a binding.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::{Value, json};
use stormglass_programs_kube::expected::{evaluate, expression_in, is_supported};

use crate::deployment::yaml::Node;

/// The most bytes of an expression with its bindings. Each binding may be twice as large as the one before it.
const LONGEST_EXPRESSION: usize = 256 << 10;

/// By name: the value, as a literal of JMESPath.
#[derive(Clone)]
pub struct Bindings(BTreeMap<String, Rc<str>>);

impl Bindings {
    pub fn of_namespace(namespace: &str) -> Self {
        Self(BTreeMap::from([("namespace".into(), literal(&namespace.into()))]))
    }

    /// With those under the key `bindings` of this node. One whose value only Chainsaw knows stays unbound.
    pub fn with(&self, node: &Node) -> Self {
        let mut all = self.clone();

        for binding in node.items_at("bindings") {
            let Ok(Some(name)) = binding.text_at("name") else { continue };
            match binding.get("value").and_then(|value| all.fill(&value.json())) {
                Some(value) => all.0.insert(name.into(), literal(&value)),
                None => all.0.remove(name),
            };
        }
        all
    }

    /// The expression with a literal for each binding. None if only Chainsaw can compute it.
    fn bind(&self, expression: &str) -> Option<String> {
        let mut bound = String::new();

        for (place, part) in expression.split_inclusive('\'').enumerate() {
            let is_quoted = place % 2 == 1;
            let mut pieces = part.split(|c| c == '$' && !is_quoted);
            bound += pieces.next()?;

            for piece in pieces {
                let end = piece.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(piece.len());
                bound += self.0.get(&piece[..end])?;
                bound += &piece[end..];
                if bound.len() > LONGEST_EXPRESSION {
                    return None;
                }
            }
        }
        Some(bound).filter(|bound| is_supported(bound))
    }

    /// The value with the result of each of its expressions. None if one has no result here.
    pub fn fill(&self, value: &Value) -> Option<Value> {
        match value {
            Value::String(text) => match expression_in(text) {
                // In JMESPath, a list within an expression is null if the input is.
                Some(expression) => evaluate(&self.bind(expression)?, &json!({})).ok().filter(|own| !own.is_null()),
                None => Some(unescaped(text).into()),
            },
            Value::Array(items) => items.iter().map(|item| self.fill(item)).collect(),
            Value::Object(keys) if keys.keys().any(|key| expression_in(key).is_some()) => None,
            Value::Object(keys) => keys.iter().map(|(key, own)| Some((key.clone(), self.fill(own)?))).collect(),
            _ => Some(value.clone()),
        }
    }

    /// What an assertion expects. The keys that cannot be checked here go to `unread`.
    pub fn expect(&self, value: &Value, unread: &mut Vec<String>) -> Option<Value> {
        match value {
            Value::Array(items) => items.iter().map(|item| self.expect(item, unread)).collect(),
            Value::Object(keys) => {
                let mut read = serde_json::Map::new();
                for (key, own) in keys {
                    match self.key(key).and_then(|key| Some((key, self.expect(own, unread)?))) {
                        Some((key, own)) => _ = read.insert(key, own),
                        None => unread.push(key.clone()),
                    }
                }
                Some(read.into())
            }
            _ => self.fill(value),
        }
    }

    /// None for a key that makes a binding of its own, as `(a)->b` and `~b.(a)` do.
    fn key(&self, key: &str) -> Option<String> {
        let (each, own) = key.split_at(if key.starts_with("~.") { 2 } else { 0 });

        match expression_in(own) {
            Some(expression) => Some(format!("{each}({})", self.bind(expression)?)),
            None if own.starts_with(['~', '(']) || own.contains("->") => None,
            None => Some(format!("{each}{}", unescaped(own))),
        }
    }
}

fn literal(value: &Value) -> Rc<str> {
    format!("`{}`", value.to_string().replace('`', "\\`")).into()
}

/// Between two backslashes, a text is no expression.
fn unescaped(text: &str) -> &str {
    text.strip_prefix('\\').and_then(|rest| rest.strip_suffix('\\')).unwrap_or(text)
}
