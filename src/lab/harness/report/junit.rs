//! JUnit XML. Text from scenarios, tests and programs is escaped.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::base::visible;

/// A test case.
#[derive(Debug, Clone, Copy)]
pub struct Case<'a> {
    /// The scenario, test or hunt.
    pub suite: &'a str,
    /// Such as `seed 7`.
    pub name: &'a str,
    /// None if it passed.
    pub failure: Option<Failure<'a>>,
}

/// Why a case failed.
#[derive(Debug, Clone, Copy)]
pub struct Failure<'a> {
    /// In a few words.
    pub kind: &'a str,
    /// In full.
    pub text: &'a str,
    /// The command that reproduces it.
    pub again: &'a str,
}

/// The document, with suites in the order of their names.
pub fn xml<'a>(cases: impl IntoIterator<Item = Case<'a>>) -> String {
    let mut suites: BTreeMap<&str, Vec<Case<'_>>> = BTreeMap::new();
    cases.into_iter().for_each(|case| suites.entry(case.suite).or_default().push(case));
    let mut out = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"stormglass\">\n".to_owned();
    for (group, cases) in suites {
        let group = markup(group);
        let _ = writeln!(
            out,
            "  <testsuite name=\"{group}\" tests=\"{}\" failures=\"{}\" errors=\"0\" skipped=\"0\">",
            cases.len(),
            cases.iter().filter(|case| case.failure.is_some()).count()
        );
        for case in cases {
            let _ = write!(out, "    <testcase classname=\"{group}\" name=\"{}\"", markup(case.name));
            let Some(Failure { kind, text, again }) = case.failure else {
                out += "/>\n";
                continue;
            };
            let kind = markup(kind);
            let _ = writeln!(out, ">\n      <failure type=\"{kind}\" message=\"{kind}\">{}", markup(text));
            let _ = writeln!(out, "again: {}</failure>\n    </testcase>", markup(again));
        }
        out += "  </testsuite>\n";
    }
    out + "</testsuites>\n"
}

/// A text in XML, in HTML and in Markdown's HTML, where an empty line would end it.
pub fn markup(text: &str) -> String {
    let escape = |c: char| match c {
        '<' => "&lt;".into(),
        '>' => "&gt;".into(),
        '&' => "&amp;".into(),
        '"' => "&quot;".into(),
        // XML 1.0 has no way to write these two.
        '\u{fffe}' | '\u{ffff}' => c.escape_default().to_string(),
        c => c.to_string(),
    };
    visible(text).replace("\n\n", "\n \n").chars().map(escape).collect()
}
