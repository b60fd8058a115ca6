//! Generates Rust types from the messages in `proto`, and the descriptors that gRPC reflection returns. protox is a
//! compiler in Rust, so protoc need not be installed.

use std::error::Error;
use std::path::PathBuf;

use protox::prost::Message as _;
use protox::prost_reflect::prost_types::field_descriptor_proto::Type;

const RLS: &str = "envoy/service/ratelimit/v3/rls.proto";
const EXT_PROC: &str = "envoy/service/ext_proc/v3/external_processor.proto";
const DESCRIPTOR: &str = "envoy/extensions/common/ratelimit/v3/ratelimit.proto";
const DECODED_LATER: [&str; 2] = [".envoy.config.core.v3.HeaderMap", ".envoy.config.core.v3.Metadata"];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let mut messages = protox::compile([RLS, EXT_PROC], ["proto"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), messages.encode_to_vec())?;
    // Values are often headers, which a client can fill with bytes that are not UTF-8. So they are read as bytes, and
    // the service validates them. A message that cannot be parsed is an error, on which Envoy lets requests through.
    let descriptors =
        messages.file.iter_mut().filter(|file| file.name() == DESCRIPTOR).flat_map(|file| &mut file.message_type);
    let entries = descriptors.flat_map(|message| &mut message.nested_type).filter(|nested| nested.name() == "Entry");
    let values = entries.flat_map(|entry| &mut entry.field).filter(|field| field.name() == "value");
    values.for_each(|value| value.set_type(Type::Bytes));
    for file in messages.file.iter_mut().filter(|file| file.name() == EXT_PROC) {
        // The service reads its streams itself. It decodes headers and claims only when it needs them.
        file.service.clear();
        let fields = file.message_type.iter_mut().flat_map(|message| &mut message.field);
        for field in fields.filter(|field| DECODED_LATER.contains(&field.type_name())) {
            field.type_name = None;
            field.set_type(Type::Bytes);
        }
    }
    let generator = tonic_prost_build::configure().build_client(false).codec_path("crate::rls::codec::Codec");
    let generator = generator.bytes(".envoy.service.ext_proc.v3").bytes(".envoy.config.core.v3");
    generator.include_file("messages.rs").compile_fds(messages)?;
    Ok(())
}
