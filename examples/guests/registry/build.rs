//! Generates the gRPC client and server, without `protoc`.

use tonic_build::manual::{Builder, Method, Service};

fn main() {
    let method = |name: &str, route: &str| {
        let method = Method::builder().name(name).route_name(route).codec_path("tonic_prost::ProstCodec");
        method.input_type("crate::Query").output_type("crate::Answer").build()
    };
    let service = Service::builder().name("Registry").package("registry");
    Builder::new().compile(&[service.method(method("add", "Add")).method(method("find", "Find")).build()]);
}
