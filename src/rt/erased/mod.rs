//! One deserializer type in front of every format, so that a type's `Deserialize` is compiled once.
//!
//! Serde compiles a type again for each format, and the format's parser again for each type. Here the two meet through trait objects:
//! `types` is the side that is compiled for each type, and `formats` the side that is compiled for each format. The format still gets
//! each request of the type, and returns its own error, with its location. `erased-serde` turns that error into text.
//!
//! Limit: a struct is read from a map only, never from a list of its fields.

mod error;
mod formats;
#[cfg(test)]
mod tests;
mod text;
mod types;

use std::fmt;

use serde::de::{Deserialize, DeserializeOwned, Deserializer, Unexpected};
use serde_json::Value;

use self::error::Error;
pub use self::text::from_text;
use self::types::Erased;

/// Reads a `T` from any deserializer.
///
/// # Errors
/// Those of `T::deserialize`.
pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    types::fill(std::marker::PhantomData, |seed| formats::feed(from, seed))
}

/// As `serde_json::from_str`.
///
/// # Errors
/// The text is no JSON, or no `T`.
pub fn from_json<'de, T: Deserialize<'de>>(text: &'de str) -> serde_json::Result<T> {
    types::fill(std::marker::PhantomData, |seed| feed_json(text, seed))
}

/// As `serde_json::from_value`.
///
/// # Errors
/// The value is no `T`.
pub fn from_value<'de, T: Deserialize<'de>>(value: &'de Value) -> serde_json::Result<T> {
    types::fill(std::marker::PhantomData, |seed| feed_value(value, seed))
}

/// As `serde_saphyr::from_str_with_options`, but a number or a boolean may stand in quotes, as templates write them.
///
/// # Errors
/// The text is not one YAML document, or no `T`.
pub fn from_yaml<T: DeserializeOwned>(text: &str, options: serde_saphyr::Options) -> Result<T, serde_saphyr::Error> {
    types::fill(std::marker::PhantomData, |seed| feed_yaml(text, options, seed))
}

// These three are not generic, so each parser is compiled in this package alone.

fn feed_json<'de>(text: &'de str, seed: &mut Seed<'_, 'de>) -> serde_json::Result<()> {
    let mut parser = serde_json::Deserializer::from_str(text);
    formats::feed(&mut parser, seed)?;
    parser.end()
}

fn feed_value<'de>(value: &'de Value, seed: &mut Seed<'_, 'de>) -> serde_json::Result<()> {
    formats::feed(value, seed)
}

fn feed_yaml<'de>(
    text: &'de str,
    mut options: serde_saphyr::Options,
    seed: &mut Seed<'_, 'de>,
) -> Result<(), serde_saphyr::Error> {
    options.coerce_quoted_scalars = true;
    serde_saphyr::with_deserializer_from_str_with_options(text, options, |parser| formats::feed(parser, seed))
}

/// The method of `Deserializer` that a type has called.
#[derive(Clone, Copy)]
enum Request {
    Any,
    Bool,
    I8,
    I16,
    I32,
    I64,
    I128,
    U8,
    U16,
    U32,
    U64,
    U128,
    F32,
    F64,
    Char,
    Str,
    String,
    Bytes,
    ByteBuf,
    Option,
    Unit,
    UnitStruct(&'static str),
    NewtypeStruct(&'static str),
    Seq,
    Tuple(usize),
    TupleStruct(&'static str, usize),
    Map,
    Struct(&'static str, &'static [&'static str]),
    Enum(&'static str, &'static [&'static str]),
    Identifier,
    IgnoredAny,
}

/// The method of `Visitor` that a format has called.
enum Found<'a, 'de> {
    Bool(bool),
    Signed(i64),
    Unsigned(u64),
    WideSigned(i128),
    WideUnsigned(u128),
    Float(f64),
    Str(&'a str),
    BorrowedStr(&'de str),
    Bytes(&'a [u8]),
    None,
    Some(Erased<'a, 'de>),
    Unit,
    Newtype(Erased<'a, 'de>),
    Seq(&'a mut dyn Items<'de>),
    Map(&'a mut dyn Entries<'de>),
    Enum(&'a mut dyn Choice<'de>),
}

impl Found<'_, '_> {
    fn unexpected(&self) -> Unexpected<'_> {
        match self {
            Self::Bool(value) => Unexpected::Bool(*value),
            Self::Signed(value) => Unexpected::Signed(*value),
            Self::Unsigned(value) => Unexpected::Unsigned(*value),
            Self::WideSigned(_) | Self::WideUnsigned(_) => Unexpected::Other("integer"),
            Self::Float(value) => Unexpected::Float(*value),
            Self::Str(text) | Self::BorrowedStr(text) => Unexpected::Str(text),
            Self::Bytes(bytes) => Unexpected::Bytes(bytes),
            Self::None | Self::Some(_) => Unexpected::Option,
            Self::Unit => Unexpected::Unit,
            Self::Newtype(_) => Unexpected::NewtypeStruct,
            Self::Seq(_) => Unexpected::Seq,
            Self::Map(_) => Unexpected::Map,
            Self::Enum(_) => Unexpected::Enum,
        }
    }
}

/// A `DeserializeSeed` that keeps its value.
type Seed<'a, 'de> = dyn FnMut(Erased<'_, 'de>) -> Result<(), Error> + 'a;

/// A `Visitor` that keeps its value.
trait Sink<'de> {
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result;
    fn take(&mut self, found: Found<'_, 'de>) -> Result<(), Error>;
}

/// A `Deserializer`. It can be read once.
trait Source<'de> {
    fn read(&mut self, request: Request, sink: &mut dyn Sink<'de>) -> Result<(), Error>;
}

/// A `SeqAccess`. After the last item, the seed is not called.
trait Items<'de> {
    fn item(&mut self, seed: &mut Seed<'_, 'de>) -> Result<(), Error>;
    fn remaining(&self) -> Option<usize>;
}

/// A `MapAccess`. After the last entry, the key's seed is not called.
trait Entries<'de> {
    fn key(&mut self, seed: &mut Seed<'_, 'de>) -> Result<(), Error>;
    fn value(&mut self, seed: &mut Seed<'_, 'de>) -> Result<(), Error>;
}

/// An `EnumAccess`, and then its `VariantAccess`.
trait Choice<'de> {
    fn variant(&mut self, seed: &mut Seed<'_, 'de>) -> Result<(), Error>;
    fn content(&mut self, content: Content<'_, 'de>) -> Result<(), Error>;
}

/// The method of `VariantAccess` that a type has called.
enum Content<'a, 'de> {
    Unit,
    Newtype(&'a mut Seed<'a, 'de>),
    Tuple(usize, &'a mut dyn Sink<'de>),
    Struct(&'static [&'static str], &'a mut dyn Sink<'de>),
}
