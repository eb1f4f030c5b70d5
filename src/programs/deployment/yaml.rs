//! YAML as a tree whose nodes know their file and their line. No error quotes a value, since that could be a secret.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use serde_json::Value;
use serde_saphyr::granit_parser::{ErrorKind, Event, Parser, ScalarStyle, StrInput};
use stormglass_programs_kube::documents;

use crate::scenario::read_text;

/// About the bytes of a file's tree, with its aliases expanded.
const LARGEST: usize = 128 << 20;
const DEEPEST: usize = 100;

pub struct File {
    pub path: PathBuf,
    /// Where its relative paths start.
    pub base: PathBuf,
}

#[derive(Clone)]
pub enum Content {
    Null,
    Text { text: String, is_plain: bool },
    List(Vec<Node>),
    Map(BTreeMap<String, Node>),
}

#[derive(Clone)]
pub struct Node {
    pub content: Content,
    /// Such as `reset` for `!reset`.
    pub tag: Option<String>,
    pub file: Rc<File>,
    /// Of a value in a mapping, the line of its key.
    pub line: usize,
}

pub struct Document {
    pub root: Node,
    pub text: String,
    /// For each key that a mapping has twice, where that is. The later value counts, as for kubectl and Helm.
    pub repeated_keys: Vec<String>,
}

impl Node {
    /// Another node at the same place.
    pub fn with(&self, content: Content) -> Self {
        Self { content, tag: None, file: self.file.clone(), line: self.line }
    }

    pub fn with_text(&self, text: &str) -> Self {
        self.with(Content::Text { text: text.into(), is_plain: false })
    }

    pub fn with_json(&self, value: &Value) -> Self {
        match value {
            Value::Null => self.with(Content::Null),
            Value::String(text) => self.with_text(text),
            Value::Array(items) => self.with(Content::List(items.iter().map(|item| self.with_json(item)).collect())),
            Value::Object(keys) => {
                self.with(Content::Map(keys.iter().map(|(key, own)| (key.clone(), self.with_json(own))).collect()))
            }
            _ => self.with(Content::Text { text: value.to_string(), is_plain: true }),
        }
    }

    pub fn place(&self) -> String {
        format!("{}:{}", self.file.path.display(), self.line)
    }

    pub fn error(&self, why: impl Display) -> String {
        format!("{}: {why}", self.place())
    }

    pub const fn is_null(&self) -> bool {
        matches!(self.content, Content::Null)
    }

    pub const fn is_map(&self) -> bool {
        matches!(self.content, Content::Map(_))
    }

    /// None also for a null value, and if this is no mapping.
    pub fn get(&self, key: &str) -> Option<&Self> {
        let Content::Map(entries) = &self.content else { return None };
        entries.get(key).filter(|value| !value.is_null())
    }

    pub fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        let Content::Map(entries) = &mut self.content else { return None };
        entries.get_mut(key)
    }

    pub fn required(&self, key: &str) -> Result<&Self, String> {
        self.get(key).ok_or_else(|| self.error(format_args!("`{key}` is missing")))
    }

    /// The values of a mapping or a list.
    pub fn children_mut(&mut self) -> Vec<&mut Self> {
        match &mut self.content {
            Content::List(items) => items.iter_mut().collect(),
            Content::Map(entries) => entries.values_mut().collect(),
            Content::Null | Content::Text { .. } => Vec::new(),
        }
    }

    pub fn text(&self) -> Result<&str, String> {
        match &self.content {
            Content::Text { text, .. } => Ok(text),
            _ => Err(self.error("expected a text; put it in quotes if it has `: `")),
        }
    }

    pub fn items(&self) -> Result<&[Self], String> {
        match &self.content {
            Content::List(items) => Ok(items),
            _ => Err(self.error("expected a list, such as [a, b]")),
        }
    }

    pub fn texts(&self) -> Result<Vec<String>, String> {
        self.items()?.iter().map(|item| item.text().map(String::from)).collect()
    }

    pub fn entries(&self) -> Result<Vec<(&str, &Self)>, String> {
        match &self.content {
            Content::Null => Ok(Vec::new()),
            Content::Map(entries) => Ok(entries.iter().map(|(key, value)| (key.as_str(), value)).collect()),
            _ => Err(self.error("expected keys and values, such as {key: value}")),
        }
    }

    pub fn text_at(&self, key: &str) -> Result<Option<&str>, String> {
        self.get(key).map(Self::text).transpose()
    }

    /// A single value counts as a list of one.
    pub fn items_at(&self, key: &str) -> &[Self] {
        self.get(key).map_or(&[], |value| value.items().unwrap_or(std::slice::from_ref(value)))
    }

    pub fn texts_at(&self, key: &str) -> Result<Vec<&str>, String> {
        self.items_at(key).iter().map(Self::text).collect()
    }

    pub fn entries_at(&self, key: &str) -> Result<Vec<(&str, &Self)>, String> {
        self.get(key).map_or(Ok(Vec::new()), Self::entries)
    }

    pub fn flag_at(&self, key: &str) -> Result<Option<bool>, String> {
        let Some(value) = self.get(key) else { return Ok(None) };
        match value.text()?.to_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Ok(Some(true)),
            "false" | "no" | "n" | "off" => Ok(Some(false)),
            _ => Err(value.error(format_args!("`{key}` is true or false"))),
        }
    }

    /// As kubectl reads it.
    pub fn json(&self) -> Value {
        match &self.content {
            Content::Null => Value::Null,
            Content::Text { text, is_plain } => {
                let typed = if *is_plain { documents(text).unwrap_or_default().pop() } else { None };
                typed.filter(|value| value.is_boolean() || value.is_number()).unwrap_or_else(|| text.as_str().into())
            }
            Content::List(items) => items.iter().map(Self::json).collect(),
            Content::Map(entries) => entries.iter().map(|(key, value)| (key.clone(), value.json())).collect(),
        }
    }

    pub fn number_at(&self, key: &str) -> Result<Option<u32>, String> {
        let Some(value) = self.get(key) else { return Ok(None) };
        value.text()?.parse().map(Some).map_err(|_| value.error(format_args!("`{key}` is a whole number")))
    }
}

struct Builder<'t> {
    events: Parser<'t, StrInput<'t>>,
    file: Rc<File>,
    /// Each with its size.
    anchors: BTreeMap<usize, (Node, usize)>,
    size: usize,
    line: usize,
    repeated_keys: Vec<String>,
}

impl<'t> Builder<'t> {
    fn error(&self, why: impl Display) -> String {
        format!("{}:{}: {why}", self.file.path.display(), self.line)
    }

    fn next(&mut self) -> Result<Option<Event<'t>>, String> {
        match self.events.next() {
            None => Ok(None),
            Some(Ok((event, span))) => {
                self.line = span.start.line();
                Ok(Some(event))
            }
            Some(Err(error)) => {
                self.line = error.marker().line();
                Err(self.error(format_args!("this is not valid YAML: {}", error.info())))
            }
        }
    }

    fn grow(&mut self, size: usize) -> Result<(), String> {
        self.size += size;
        if self.size > LARGEST { Err(self.error("the aliases expand to more than 128 MiB")) } else { Ok(()) }
    }

    /// The next node; none at the end of a list, a mapping or the file.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, String> {
        if depth > DEEPEST {
            return Err(self.error(format_args!("values are nested more than {DEEPEST} deep")));
        }
        let event = loop {
            match self.next()? {
                None | Some(Event::SequenceEnd { .. } | Event::MappingEnd { .. } | Event::StreamEnd { .. }) => {
                    return Ok(None);
                }
                Some(event) if event.is_node() => break event,
                _ => {}
            }
        };

        let size_before = self.size;
        self.grow(size_of::<Node>() + event.scalar().map_or(0, |(text, _)| text.len()))?;
        let tag = event.tag().map(|tag| tag.suffix().to_owned());
        let mut node = Node { content: Content::Null, tag, file: self.file.clone(), line: self.line };

        match &event {
            Event::Scalar { value: text, style, .. } => {
                let is_plain = matches!(style, ScalarStyle::Plain { .. }) && node.tag.as_deref() != Some("str");
                if !is_plain || !["", "~", "null", "Null", "NULL"].contains(&&**text) {
                    node.content = Content::Text { text: text.to_string(), is_plain };
                }
            }
            Event::SequenceStart { .. } => {
                node.content =
                    Content::List(std::iter::from_fn(|| self.node(depth + 1).transpose()).collect::<Result<_, _>>()?);
            }
            Event::MappingStart { .. } => node.content = Content::Map(self.mapping(depth + 1)?),
            _ => {
                let anchored = event.alias_id().and_then(|id| self.anchors.get(&id)).cloned();
                let (node, size) = anchored.ok_or_else(|| self.error("an alias stands within its own anchor"))?;
                return self.grow(size).map(|()| Some(node));
            }
        }

        if let Some(id) = event.anchor_id() {
            self.anchors.insert(id, (node.clone(), self.size - size_before));
        }
        Ok(Some(node))
    }

    fn mapping(&mut self, depth: usize) -> Result<BTreeMap<String, Node>, String> {
        let mut entries = BTreeMap::new();
        let mut merged = Vec::new();

        while let Some(key) = self.node(depth)? {
            let name = key.text().map_err(|_| key.error("expected a key; render a template before you load it"))?;
            let value = Node { line: key.line, ..self.node(depth)?.ok_or_else(|| key.error("a value is missing"))? };
            if name == "<<" {
                merged.extend_from_slice(value.items().unwrap_or(std::slice::from_ref(&value)));
            } else if let Some(first) = entries.insert(name.to_owned(), value) {
                self.repeated_keys.push(key.error(format_args!("`{name}` is set in line {} already", first.line)));
            }
        }

        // The mapping's own keys win, and then those of the earlier alias.
        for other in &merged {
            for (key, value) in other.entries()? {
                entries.entry(key.into()).or_insert_with(|| value.clone());
            }
        }
        Ok(entries)
    }
}

/// Go's parser lets a quoted text go on at any indentation, and ours does not. Spaces at the start of such a line mean nothing.
fn indent_quoted_lines(mut text: String) -> String {
    const MOST_LINES: usize = 200;

    for _ in 0..MOST_LINES {
        let error = Parser::new_from_str(&text).find_map(Result::err);
        let Some(error) = error.filter(|error| matches!(error.kind(), ErrorKind::InvalidQuotedScalarIndent)) else {
            break;
        };

        let start = text.split_inclusive('\n').take(error.marker().line() - 1).map(str::len).sum();
        text.insert_str(start, &" ".repeat(32));
    }
    text
}

/// The documents of a file that are not empty.
pub fn read(path: &Path, base: &Path) -> Result<Vec<Document>, String> {
    parse(&read_text(path)?, path, base)
}

/// The same for the text of that file.
pub fn parse(text: &str, path: &Path, base: &Path) -> Result<Vec<Document>, String> {
    let text = indent_quoted_lines(text.replace("\r\n", "\n").replace('\r', "\n"));
    let file = Rc::new(File { path: path.into(), base: base.into() });
    let mut builder = Builder {
        events: Parser::new_from_str(&text),
        file,
        anchors: BTreeMap::new(),
        size: 0,
        line: 1,
        repeated_keys: Vec::new(),
    };

    let lines = Vec::from_iter(text.split_inclusive('\n'));
    let is_marker = |line: &str| line.starts_with("---") || line.starts_with("...");
    let mut documents = Vec::new();
    while let Some(root) = builder.node(0)? {
        if let Some([first, rest @ ..]) = lines.get(root.line.saturating_sub(1)..).filter(|_| !root.is_null()) {
            let own = [first].into_iter().chain(rest.iter().take_while(|line| !is_marker(line)));
            let repeated_keys = std::mem::take(&mut builder.repeated_keys);
            documents.push(Document { root, text: own.copied().collect(), repeated_keys });
        }
    }
    Ok(documents)
}
