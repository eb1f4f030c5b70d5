//! Errors as programs print them: glibc's texts.

use stormglass_cache::fuse::Errno;

use crate::rt::errno;

/// What `strerror` gives.
pub fn text_of(errno: Errno) -> String {
    errno::text(errno.0).map_or_else(|| format!("Unknown error {}", errno.0), String::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_glibcs_texts() {
        assert_eq!(text_of(Errno(errno::ENOTCONN)), "Transport endpoint is not connected");
        assert_eq!(text_of(Errno::ENOENT), "No such file or directory");
        assert_eq!(text_of(Errno(9999)), "Unknown error 9999");
    }
}
