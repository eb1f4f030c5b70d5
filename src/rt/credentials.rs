//! Recognizes the name of a credential, for the options of under-stores and for the variables of deployments.
//!
//! Limit: a credential under a name that does not suggest one is not recognized.

/// These mark a credential anywhere in a name, ignoring case and punctuation.
const PARTS: &str = "secret password passwd passphrase token credential accesskey accessid accountkey privatekey apikey \
                     sharedkey encryptionkey keyid authorization connectionstring signature cookie bearer";
/// These mark a credential only as whole words.
const WORDS: &str = "pwd pass sas sig ak sk jwt";
/// These also occur in harmless names.
const WEAK_PARTS: &str = "pass _pwd key auth _pin";
/// Words that have such a part, and name no credential.
const HARMLESS: &str = "valkey keycloak keydb keystone keyspace keyspaces keyword keywords keyboard monkey hotkey bypass compass \
                        passive passthrough passenger author authors authority ping";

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

    let is_separator = |letter: char| !letter.is_ascii_alphabetic();
    let is_harmless = |word: &&str| HARMLESS.split(' ').any(|own| own == word.trim_end_matches(is_separator));
    let rest: String = lower_case.split_inclusive(is_separator).filter(|word| !is_harmless(word)).collect();
    names_credential(&rest) || WEAK_PARTS.split(' ').any(|part| rest.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wider_test_knows_every_name_of_the_narrower_one() {
        for name in ["SERVICE_JWT", "AZURE_SAS", "BEARER", "fs.oss.accessKeyId", "DB_PWD"] {
            assert!(names_credential(name) && may_name_credential(name), "{name}");
        }
        for name in ["PGPASS", "KEYSTORE", "CARD_PIN", "PASSCODE", "MASTERKEYHEX", "VALKEY_PASSCODE"] {
            assert!(!names_credential(name) && may_name_credential(name), "{name}");
        }
        for name in ["PWD", "TASK_COUNT", "DISK", "VALKEY_MODE", "KEYCLOAK_ADMIN", "AUTHOR", "PASSIVE", "KEYSPACE"] {
            assert!(!may_name_credential(name), "{name}");
        }
    }
}
