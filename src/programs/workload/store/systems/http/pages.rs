//! What a page says about a key. That depends on how the service has answered its first reads.

use std::cell::OnceCell;

use crate::workload::store::model::{foreign_value, value_within};

#[derive(Default)]
pub struct PageStyle {
    /// Whether a read gives nothing but the value.
    is_verbatim: OnceCell<bool>,
    /// Whether the read of an absent key gives no text.
    is_absence_blank: OnceCell<bool>,
    /// How often one row shows its value, as in a title and in a link.
    mentions_per_row: OnceCell<usize>,
}

/// A key that a scan has found.
pub struct Row {
    pub key: String,
    pub value: String,
    /// How often its page has the value.
    pub mentions: usize,
}

impl PageStyle {
    /// The value in the page of one key. If the page departs from the style of the service, that is the whole page.
    pub fn value_of(&self, page: &str, key: &str) -> Option<String> {
        // A file whose data was lost has zeros, and that is a lost write.
        let page = page.trim_matches(|character: char| character.is_whitespace() || character == '\0');
        let Some(value) = value_within(page, key) else {
            let must_be_blank = *self.is_absence_blank.get_or_init(|| page.is_empty());
            if must_be_blank && !page.is_empty() && self.is_verbatim.get() == Some(&true) {
                return Some(page.into());
            }
            return foreign_value(page, key);
        };

        // A value that was appended twice is counted by its mentions.
        let is_verbatim = page.replace(&value, "").trim().is_empty();
        let must_be_verbatim = *self.is_verbatim.get_or_init(|| is_verbatim);
        Some(if must_be_verbatim && !is_verbatim { page.into() } else { value })
    }

    /// The pairs of a scan. A value with more mentions than any value had in the first scan is there twice.
    pub fn pairs_of(&self, rows: Vec<Row>) -> Vec<(String, String)> {
        let Some(most) = rows.iter().map(|row| row.mentions).max() else { return Vec::new() };
        let usual = *self.mentions_per_row.get_or_init(|| most);

        let mut pairs = Vec::new();
        for row in rows {
            if row.mentions > usual {
                pairs.push((row.key.clone(), row.value.clone()));
            }
            pairs.push((row.key, row.value));
        }
        pairs
    }
}
