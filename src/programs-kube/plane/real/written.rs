//! The objects in the answer to a write. Go clients get those of built-in resources in Protocol Buffers.
//!
//! The numbers of the fields are those of `generated.proto` in `k8s.io/apimachinery`.

use bytes::Bytes;
use serde_json::Value;

use crate::grpc::Message;
use crate::plane::{list, text};

/// It stands before each object in Protocol Buffers.
const MAGIC: &[u8] = b"k8s\0";

/// A field is empty if the answer lacks it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Written {
    pub name: String,
    pub uid: String,
    pub version: String,
}

/// The deletion of a collection gives several objects, or none.
pub fn objects_in(body: &Bytes) -> Vec<Written> {
    if body.starts_with(MAGIC) {
        return in_protobuf(body.slice(MAGIC.len()..)).unwrap_or_default();
    }

    let answer: Value = serde_json::from_slice(body).unwrap_or_default();
    let written = |fields: &Value| Written {
        name: text(&fields["name"]).into(),
        uid: text(&fields["uid"]).into(),
        version: text(&fields["resourceVersion"]).into(),
    };

    match text(&answer["kind"]) {
        "Status" => vec![written(&answer["details"])],
        kind if kind.ends_with("List") && answer["metadata"]["name"].is_null() => {
            list(&answer["items"]).iter().map(|item| written(&item["metadata"])).collect()
        }
        _ => vec![written(&answer["metadata"])],
    }
}

fn in_protobuf(bytes: Bytes) -> Option<Vec<Written>> {
    let inner = |message: &Message, field| message.messages(field).ok()?.pop();
    let of_object = |object: &Message| {
        let metadata = inner(object, 1)?;
        Some(Written { name: metadata.text(1), uid: metadata.text(5), version: metadata.text(6) })
    };

    let envelope = Message::decode(bytes).ok()?;
    let kind = inner(&envelope, 1)?.text(2);
    let content = inner(&envelope, 2)?;

    if kind == "Status" {
        let details = inner(&content, 5).unwrap_or_default();
        Some(vec![Written { name: details.text(1), uid: details.text(6), version: String::new() }])
    } else if kind.ends_with("List") {
        content.messages(2).ok()?.iter().map(of_object).collect()
    } else {
        Some(vec![of_object(&content)?])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(name: &str, uid: &str, version: &str) -> Vec<Written> {
        vec![Written { name: name.into(), uid: uid.into(), version: version.into() }]
    }

    #[test]
    fn an_object_has_its_name_in_both_encodings() {
        let binary = b"k8s\0\x0a\x0c\x0a\x02v1\x12\x06Secret\x12\x0e\x0a\x0c\x0a\x04shop\x2a\x01u\x32\x017";
        let json = br#"{"kind": "Secret", "metadata": {"name": "shop", "uid": "u", "resourceVersion": "7"}}"#;

        assert_eq!(objects_in(&Bytes::from_static(binary)), written("shop", "u", "7"));
        assert_eq!(objects_in(&Bytes::from_static(json)), written("shop", "u", "7"));
        assert_eq!(objects_in(&Bytes::from_static(&binary[..25])), []);
    }

    #[test]
    fn a_deletion_names_its_object_in_a_status() {
        let binary = b"k8s\0\x0a\x0c\x0a\x02v1\x12\x06Status\x12\x0b\x2a\x09\x0a\x04shop\x32\x01u";
        let json = br#"{"kind": "Status", "details": {"name": "shop", "uid": "u"}}"#;

        assert_eq!(objects_in(&Bytes::from_static(binary)), written("shop", "u", ""));
        assert_eq!(objects_in(&Bytes::from_static(json)), written("shop", "u", ""));
        assert_eq!(objects_in(&Bytes::from_static(br#"{"kind": "PodList", "items": []}"#)), []);
    }
}
