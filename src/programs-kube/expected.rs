//! Whether an object has the fields that an assertion of Chainsaw or kuttl expects.
//!
//! A map may have further keys, and a list must have the same length. In Chainsaw, a key in parentheses is a JMESPath
//! expression, and `~.` before a key applies its value to each item of a list.

use std::sync::LazyLock;

use jmespath::functions::{ArgumentType, CustomFunction, Signature};
use jmespath::{Context, Expression, Rcvar, Runtime, Variable};
use serde_json::Value;
use stormglass_lab::__private::masked;

/// A restart or a rollout moves these fields, also under a correct operator.
const COUNTERS: [&str; 5] =
    ["deployment.kubernetes.io/revision", "generation", "observedGeneration", "resourceVersion", "restartCount"];
/// It stands for an expression about a Secret, which may have a password.
pub const HIDDEN_EXPRESSION: &str = "(an expression)";
/// The most characters of a value in a message.
const WIDTH: usize = 60;
/// The parser of JMESPath may call itself for each operator and bracket, so their number bounds its stack.
const MOST_OPERATORS: usize = 200;

/// It has the standard functions, and the one of Chainsaw's own that tests use most.
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let concat = |parts: &[Rcvar], _: &mut Context<'_>| {
        let texts = parts.iter().filter_map(|part| part.as_string());
        Ok(Rcvar::new(Variable::String(texts.map(String::as_str).collect())))
    };
    let signature = Signature::new(vec![ArgumentType::String, ArgumentType::String], None);

    let mut runtime = Runtime::new();
    runtime.register_builtin_functions();
    runtime.register_function("concat", Box::new(CustomFunction::new(signature, Box::new(concat))));
    runtime
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strictness {
    Exact,
    /// Counters may have any value, and conditions may have any order.
    AfterFaults,
}

/// The text between the parentheses of an expression.
pub fn expression_in(text: &str) -> Option<&str> {
    text.strip_prefix('(')?.strip_suffix(')')
}

/// Counts the punctuation outside of literals and quoted names.
fn operators_in(expression: &str) -> usize {
    let mut count = 0;
    let mut quote = None;

    let mut characters = expression.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (Some(_), '\\') => _ = characters.next(),
            (Some(open), _) if open == character => quote = None,
            (None, '\'' | '`' | '"') => quote = Some(character),
            (None, _) if character.is_ascii_punctuation() => count += 1,
            _ => {}
        }
    }
    count
}

fn compile(expression: &str) -> Result<Expression<'static>, String> {
    if operators_in(expression) > MOST_OPERATORS {
        return Err(format!("an expression has at most {MOST_OPERATORS} operators"));
    }
    RUNTIME.compile(expression).map_err(|error| error.reason.to_string())
}

/// # Errors
/// If the expression cannot be read, or does not fit the value.
pub fn evaluate(expression: &str, value: &Value) -> Result<Value, String> {
    let found = compile(expression)?.search(value).map_err(|error| error.reason.to_string())?;
    serde_json::to_value(&*found).map_err(|error| error.to_string())
}

/// Whether [`evaluate`] can read an expression, and has each of its functions.
pub fn is_supported(expression: &str) -> bool {
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if compile(expression).is_err() {
        return false;
    }

    let code = expression.split(['\'', '`', '"']).step_by(2);
    let before_calls = code.flat_map(|part| part.split_inclusive('(')).filter_map(|part| part.strip_suffix('('));
    let mut functions = before_calls.filter_map(|part| part.rsplit(|c| !is_of_name(c)).next());

    functions.all(|name| name.is_empty() || RUNTIME.get_function(name).is_some())
}

/// The first field of the object that is not as expected.
pub fn mismatch(expected: &Value, object: &Value, strictness: Strictness) -> Option<String> {
    // An operator draws passwords, so the masks cannot know the values of a Secret.
    let comparison = Comparison { strictness, shows_values: object["kind"] != "Secret" };
    comparison.check("", expected, object).err()
}

/// Whether a key asks for one value of a counter: by its name, by a path to it, or by a comparison with a literal.
fn is_of_counter(key: &str) -> bool {
    let Some(expression) = expression_in(key) else { return COUNTERS.contains(&key) };
    let (path, comparison) = expression.split_at(expression.find(['=', '!', '<', '>']).unwrap_or(expression.len()));
    let operand = comparison.trim_start_matches(['=', '!', '<', '>']).trim();

    let is_literal = operand.chars().all(|c| c.is_ascii_digit() || c == '`' || c == '\'');
    is_literal && COUNTERS.iter().any(|name| path.trim().trim_end_matches('"').ends_with(name))
}

struct Comparison {
    strictness: Strictness,
    shows_values: bool,
}

impl Comparison {
    fn check(&self, path: &str, expected: &Value, actual: &Value) -> Result<(), String> {
        match (expected, actual) {
            (Value::Object(keys), _) => keys.iter().try_for_each(|(key, own)| self.check_key(path, key, own, actual)),
            (Value::Array(wanted), Value::Array(items)) => self.check_items(path, wanted, items),
            (Value::Number(wanted), Value::Number(number)) if wanted.as_f64() == number.as_f64() => Ok(()),
            _ if expected == actual => Ok(()),
            (_, Value::Null) => Err(format!("it has no `{path}`")),
            _ if self.shows_values => Err(format!("`{path}` is {}, and not {}", shown(actual), shown(expected))),
            _ => Err(format!("`{path}` has another value")),
        }
    }

    fn check_key(&self, above: &str, key: &str, expected: &Value, actual: &Value) -> Result<(), String> {
        let own_key = key.strip_prefix("~.").unwrap_or(key);
        let expression = expression_in(own_key);
        if self.strictness == Strictness::AfterFaults && is_of_counter(own_key) {
            return Ok(());
        }

        let step = if expression.is_some() && !self.shows_values { HIDDEN_EXPRESSION } else { key };
        let path = if above.is_empty() { step.into() } else { format!("{above}.{step}") };

        let found = match expression {
            Some(text) => evaluate(text, actual).map_err(|_| format!("`{path}` has no value"))?,
            None => actual[own_key].clone(),
        };
        // An empty map asks only that the field exists, and kuttl's files have `creationTimestamp: null`.
        if found.is_null() && expected.is_object() {
            return Err(format!("it has no `{path}`"));
        }
        if key == "creationTimestamp" && expected.is_null() {
            return Ok(());
        }
        if own_key == key {
            return self.check(&path, expected, &found);
        }

        let items = found.as_array().ok_or_else(|| format!("`{path}` is no list"))?;
        items.iter().try_for_each(|item| self.check(&path, expected, item))
    }

    fn check_items(&self, path: &str, wanted: &[Value], items: &[Value]) -> Result<(), String> {
        if wanted.len() != items.len() {
            return Err(format!("`{path}` has {} items, and not {}", items.len(), wanted.len()));
        }

        let has_any_order = self.strictness == Strictness::AfterFaults && path.ends_with("conditions");
        for (place, (own, item)) in wanted.iter().zip(items).enumerate() {
            let is_elsewhere = has_any_order && items.iter().any(|other| self.check(path, own, other).is_ok());
            if !is_elsewhere {
                self.check(&format!("{path}[{place}]"), own, item)?;
            }
        }
        Ok(())
    }
}

fn shown(value: &Value) -> String {
    // A secret must be masked before it is escaped or cut.
    let whole = match value {
        Value::String(text) => format!("{:?}", masked(text)),
        Value::Array(_) => "a list".into(),
        Value::Object(_) => "a map".into(),
        other => other.to_string(),
    };
    if whole.len() > WIDTH { format!("{}...", &whole[..whole.floor_char_boundary(WIDTH)]) } else { whole }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn store() -> Value {
        let conditions = json!([{"type": "Ready", "status": "True"}, {"type": "Old", "status": "False"}]);
        json!({"metadata": {"generation": 3}, "status": {"replicas": 2, "conditions": conditions}})
    }

    #[test]
    fn an_object_may_have_more_keys_but_no_more_items() {
        for (status, why) in [
            (json!({"replicas": 2.0}), None),
            (json!({"replicas": 3}), Some("`status.replicas` is 2, and not 3")),
            (json!({"leader": "a"}), Some("it has no `status.leader`")),
            (json!({"members": {}}), Some("it has no `status.members`")),
            (json!({"conditions": [{"type": "Ready"}]}), Some("`status.conditions` has 2 items, and not 1")),
            (json!({"(conditions[?type == 'Ready'])": [{"status": "True"}]}), None),
            (json!({"(replicas > `2`)": true}), Some("`status.(replicas > `2`)` is false, and not true")),
            (json!({"~.conditions": {"(length(type) > `2`)": true}}), None),
            (
                json!({"~.conditions": {"status": "True"}}),
                Some("`status.~.conditions.status` is \"False\", and not \"True\""),
            ),
        ] {
            assert_eq!(mismatch(&json!({"status": status}), &store(), Strictness::Exact).as_deref(), why);
        }
    }

    #[test]
    fn a_fault_excuses_a_counter_and_the_order_of_conditions_but_no_field_beside_them() {
        let conditions =
            |ready: &str| json!({"status": {"conditions": [{"type": "Old"}, {"type": "Ready", "status": ready}]}});

        let compared = |expression: &str| json!({expression: true});

        for excused in
            [json!({"metadata": {"generation": 1}}), compared("(metadata.generation == `1`)"), conditions("True")]
        {
            assert!(mismatch(&excused, &store(), Strictness::Exact).is_some());
            assert_eq!(mismatch(&excused, &store(), Strictness::AfterFaults), None);
        }
        for wrong in [
            json!({"metadata": {"generation": 1}, "status": {"replicas": 1}}),
            compared("(status.observedGeneration == metadata.generation)"),
            conditions("False"),
        ] {
            assert!(mismatch(&wrong, &store(), Strictness::AfterFaults).is_some());
        }
    }

    #[test]
    fn the_value_of_a_secret_is_never_shown() {
        let secret = json!({"kind": "Secret", "data": {"password": "aHVudGVyMg=="}});
        let why = mismatch(&json!({"data": {"password": "b3RoZXI="}}), &secret, Strictness::Exact);

        assert_eq!(why.unwrap(), "`data.password` has another value");

        let why = mismatch(&json!({"(data.password == 'b3RoZXI=')": true}), &secret, Strictness::Exact);
        assert_eq!(why.unwrap(), "`(an expression)` has another value");
    }

    #[test]
    fn an_unknown_function_or_binding_is_not_supported() {
        assert!(is_supported("length(items[?contains(name, 'x(')]) > `1`"));
        assert!(!is_supported("x_k8s_exists(a)"));
        assert!(!is_supported("$values.name"));
    }

    #[test]
    fn an_expression_that_would_overflow_the_stack_is_refused() {
        let nested = |depth: usize| format!("{}a{}", "(".repeat(depth), ")".repeat(depth));

        assert!(is_supported(&nested(20)));
        assert!(is_supported(&format!("a == '{}'", "+".repeat(20_000))));
        assert!(!is_supported(&nested(20_000)));
        assert!(evaluate(&("!".repeat(20_000) + "a"), &store()).is_err());
    }
}
