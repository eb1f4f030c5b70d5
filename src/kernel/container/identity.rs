//! The user, the groups and the capabilities of a container's processes, by the rules of runc.

use serde::{Deserialize, Serialize};

use crate::settings::Settings;

/// In the order of their numbers, without `CAP_`.
const NAMES: &str = "CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE \
    NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE \
    SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL \
    SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE";

/// The capabilities that the kernel checks, with Linux's numbers.
#[derive(Clone, Copy)]
pub enum Capability {
    Chown = 0,
    OverrideModes = 1,
    ReadAndSearch = 2,
    ActAsOwner = 3,
    KeepSetId = 4,
    Kill = 5,
    SetGroup = 6,
    SetUser = 7,
    Chroot = 18,
    Administer = 21,
    SetFileCapabilities = 31,
}

/// The capabilities that root has.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capabilities(pub u64);

impl Default for Capabilities {
    /// Those that Docker and containerd grant.
    fn default() -> Self {
        Self(0xa804_25fb)
    }
}

impl Capabilities {
    pub const ALL: Self = Self((1 << 41) - 1);

    pub const fn has(self, capability: Capability) -> bool {
        self.0 >> capability as u32 & 1 != 0
    }

    /// The default ones, with `cap_add` and `cap_drop`.
    ///
    /// # Errors
    /// The name that is no capability.
    pub fn adjusted<'a>(added: &[&'a str], dropped: &[&'a str]) -> Result<Self, &'a str> {
        let is_all = |name: &&str| name.eq_ignore_ascii_case("ALL");
        let set_of = |names: &[&'a str]| {
            let mut set = 0;
            for name in names.iter().filter(|name| !is_all(name)) {
                let upper_case = name.to_uppercase();
                let number = NAMES.split(' ').position(|own| own == upper_case.trim_start_matches("CAP_"));
                set |= 1 << number.ok_or(*name)?;
            }
            Ok(set)
        };

        Ok(Self(if added.iter().any(is_all) {
            Self::ALL.0 & !set_of(dropped)?
        } else if dropped.iter().any(is_all) {
            set_of(added)?
        } else {
            Self::default().0 & !set_of(dropped)? | set_of(added)?
        }))
    }
}

/// What a deployment says about the user of a container.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Identity {
    /// `USER[:GROUP]`, each a number or a name. Without it, the image decides.
    pub user: Option<String>,
    /// It replaces the user's group. Unlike a group in `user`, it leaves the user the groups that the image lists.
    pub group: Option<u32>,
    /// More supplementary groups, each a number or a name.
    pub added_groups: Vec<String>,
    /// Whether the groups that the image lists for the user are left out.
    pub ignores_listed_groups: bool,
    pub capabilities: Capabilities,
    pub has_no_new_privileges: bool,
}

impl Identity {
    /// # Errors
    /// The name that the image does not have.
    pub fn apply(&self, settings: &mut Settings) -> Result<(), String> {
        let image = settings.image.clone().unwrap_or_default();
        let mut names_group = image.config().names_group;
        if let Some(user) = &self.user {
            settings.user = image.ids_of(user)?;
            names_group = user.contains(':');
        }
        settings.user[1] = self.group.unwrap_or(settings.user[1]);

        settings.groups = vec![settings.user[1]];
        if !names_group && !self.ignores_listed_groups {
            settings.groups.extend(image.groups_of(settings.user[0]));
        }
        for group in &self.added_groups {
            settings.groups.push(image.group_named(group)?);
        }
        settings.groups.sort_unstable();
        settings.groups.dedup();

        settings.capabilities = self.capabilities;
        settings.has_no_new_privileges = self.has_no_new_privileges;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Image;

    #[test]
    fn a_user_gets_the_listed_groups_unless_a_group_is_named() {
        let image = Image::default()
            .with_file("/etc/passwd", "shop:x:1000:1001::/home/shop:/bin/sh\n")
            .with_file("/etc/group", "shop:x:1001:\ncerts:x:1500:other,shop\nlogs:x:1600:shopper\n");

        for (user, added, ids, groups) in [
            ("shop", None, [1000, 1001], &[1001, 1500][..]),
            ("1000", Some("logs"), [1000, 1001], &[1001, 1500, 1600]),
            ("shop:logs", Some("7"), [1000, 1600], &[7, 1600]),
            ("2000", None, [2000, 0], &[0]),
        ] {
            let mut settings = Settings { image: Some(image.clone()), ..Settings::default() };
            let added_groups = added.into_iter().map(String::from).collect();
            Identity { user: Some(user.into()), added_groups, ..Identity::default() }.apply(&mut settings).unwrap();

            assert_eq!((settings.user, &settings.groups[..]), (ids, groups), "{user}");
        }
    }

    #[test]
    fn capabilities_are_added_and_dropped_as_docker_does() {
        let adjusted = |added, dropped| Capabilities::adjusted(added, dropped).map(|set| set.0);

        assert_eq!(adjusted(&["chown", "CAP_KILL"], &["ALL"]), Ok(0b10_0001));
        assert_eq!(adjusted(&["ALL"], &["CHOWN"]), Ok(Capabilities::ALL.0 - 1));
        assert_eq!(adjusted(&["SYS_ADMIN"], &["CHOWN"]), Ok(0xa824_25fa));
        assert_eq!(adjusted(&[], &["FLY"]), Err("FLY"));
    }
}
