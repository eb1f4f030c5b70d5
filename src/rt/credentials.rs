//! Recognizes the name of a credential, for the options of under-stores and for the variables of deployments.
//!
//! Limit: a credential under a name that does not suggest one is not recognized.

/// These mark a credential anywhere in a name, ignoring case and punctuation.
const PARTS: &str = "secret password passwd passphrase token credential accesskey accessid accountkey privatekey apikey \
                     sharedkey encryptionkey keyid authorization connectionstring signature cookie bearer";
/// These mark a credential only as whole words.
const WORDS: &str = "pwd pass sas sig ak sk jwt";
/// These often mark a credential at the end of a word, as in `PGPASS` and `masterauth`.
const WEAK_ENDS: &str = "pass pw key keys keystore auth";
/// Words with such an end that name no credential.
const HARMLESS: &str = "valkey monkey hotkey bypass compass";

/// Whether a name says that its value is a credential.
pub fn names_credential(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let words: Vec<&str> = name.split(|letter: char| !letter.is_ascii_alphanumeric()).collect();
    let joined = words.concat();
    let last = words.last().copied().unwrap_or_default();

    PARTS.split(' ').any(|part| joined.contains(part))
        || WORDS.split(' ').any(|word| words.contains(&word))
        || name.contains(['.', '_']) && (last.ends_with("key") || last == "auth")
}

/// A wider test than [`names_credential`], for values that are only masked in output and never refused.
pub fn may_name_credential(name: &str) -> bool {
    let lower_case = name.to_ascii_lowercase();

    // Every shell sets `PWD` to a folder.
    if lower_case == "pwd" {
        return false;
    }

    let words = lower_case.split(|letter: char| !letter.is_ascii_alphabetic());
    let mut words = words.filter(|word| !HARMLESS.split(' ').any(|harmless| harmless == *word));
    let is_weak = |word: &str| word == "pin" || WEAK_ENDS.split(' ').any(|end| word.ends_with(end));
    names_credential(name) && !lower_case.ends_with("valkey") || words.any(is_weak)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wider_test_knows_every_name_of_the_narrower_one() {
        for name in ["SERVICE_JWT", "AZURE_SAS", "BEARER", "fs.oss.accessKeyId", "DB_PWD"] {
            assert!(names_credential(name) && may_name_credential(name), "{name}");
        }
        for name in ["PGPASS", "KEYSTORE", "CARD_PIN"] {
            assert!(!names_credential(name) && may_name_credential(name), "{name}");
        }
        for name in ["PWD", "TASK_COUNT", "DISK", "VALKEY_MODE", "KEYCLOAK_ADMIN", "AUTHOR", "PASSIVE", "KEYSPACE"] {
            assert!(!may_name_credential(name), "{name}");
        }
    }
}
