//! Tells the trace of each request to an under-store, so that a trigger can wait for it.

use http::Request;

use crate::rt::backend::tell;
use crate::trace::Kind;

/// The line has no query, because that can hold a signature.
pub(super) fn trace<Body>(request: &Request<Body>) {
    tell(|| {
        let is_copy = request.headers().contains_key("x-amz-copy-source");
        let method = if is_copy { "COPY" } else { request.method().as_str() };

        Kind::Harness { what: "request", text: format!("store {method} {}", request.uri().path()) }
    });
}
