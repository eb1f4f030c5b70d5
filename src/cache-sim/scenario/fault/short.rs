//! Faults that may be written as their target alone.

use schemars::Schema;

/// Lets a fault whose only needed field is `target` be written as the target alone: `kill: leader`.
macro_rules! target_alone {
    ($type:ty, $from:expr) => {
        const _: () = {
            use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
            use serde::de::{Error, MapAccess, SeqAccess, Visitor};
            use serde::{Deserializer, Serializer};

            use $crate::scenario::Target;

            impl Serialize for $type {
                fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    let short: fn(Targets) -> $type = $from;
                    if *self == short(self.target.clone()) {
                        self.target.serialize(serializer)
                    } else {
                        Self::serialize(self, serializer)
                    }
                }
            }

            impl<'de> Deserialize<'de> for $type {
                fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    struct Either;

                    impl<'de> Visitor<'de> for Either {
                        type Value = $type;

                        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                            f.write_str("a target such as leader, or a mapping with `target`")
                        }

                        fn visit_str<E: Error>(self, text: &str) -> Result<$type, E> {
                            text.parse::<Target>().map(|target| ($from)(target.into())).map_err(E::custom)
                        }

                        fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<$type, A::Error> {
                            Vec::deserialize(SeqAccessDeserializer::new(seq)).map(|targets| ($from)(Targets(targets)))
                        }

                        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<$type, A::Error> {
                            <$type>::deserialize(MapAccessDeserializer::new(map))
                        }
                    }

                    deserializer.deserialize_any(Either)
                }
            }
        };
    };
}

pub(super) use target_alone;

/// Adds the short form to the schema of a fault.
pub(super) fn or_targets(schema: &mut Schema) {
    let whole = std::mem::take(schema);
    *schema = schemars::json_schema!({ "anyOf": [{ "$ref": "#/$defs/Targets" }, whole] });
}
