//! `ratelimiter delete KIND NAME`.

use axum::body::Bytes;
use axum::http::{Method, StatusCode};
use quorate_api::http::policy_ref;
use quorate_limits::PolicyName;
use serde_json::json;

use super::{Kind, name_argument};
use crate::cli::admin_client::{ADMIN_PORT, CHANGE_TIMEOUT, Server, ServerArgs, read};
use crate::cli::apply::Applied;
use crate::cli::validate::warn;
use crate::cli::{Failure, texts};

#[derive(clap::Args, Clone, Debug)]
pub struct DeleteArgs {
    /// The kind of object
    pub kind: Kind,
    /// The object. A NAME alone is in the namespace default
    #[arg(value_name = "NAMESPACE/NAME", value_parser = name_argument)]
    pub name: PolicyName,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub(in crate::cli) async fn run(args: &DeleteArgs) -> Result<(), Failure> {
    let server = args.server.server(ADMIN_PORT)?;
    server.with_progress(delete(&server, args.kind, &args.name)).await
}

async fn delete(server: &Server, kind: Kind, name: &PolicyName) -> Result<(), Failure> {
    let path = kind.path(name);
    // The API deletes a misspelt name without an error. But a token may have the role `policy` alone, and read nothing.
    server.find_ready().await?;
    let (found, _) = server.get(path.as_str()).await?;
    if found == StatusCode::NOT_FOUND {
        return Err(kind.not_found(name));
    }
    let mut answer = server.call(Method::DELETE, path.as_str(), Bytes::new(), CHANGE_TIMEOUT).await;
    if kind == Kind::Override && matches!(answer, Ok((StatusCode::CONFLICT, _))) {
        // DELETE acts for the owner `direct`, while the overrides of `apply` belong to `api`.
        let batch = json!({"owner": "api", "put": [], "delete": [policy_ref(name)]});
        answer = server.post("/v1/overrides:batch", batch.to_string().into()).await;
    }
    let answer = answer?;
    if matches!(answer.0, StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED) {
        return Err(failure!("{server} is a data port; use the admin port, by default 100 higher"));
    }
    warn(&texts(&read::<Applied>(server, answer)?.warnings));
    println!("deleted {}{}", kind.label(name), if found.is_success() { "" } else { ", if it existed" });
    Ok(())
}
