//! `ratelimiter get KIND [NAME]`.

use axum::http::StatusCode;
use quorate_api::bindings::BindingView;
use quorate_api::http::PolicyView;
use quorate_api::overrides::OverrideView;
use quorate_limits::PolicyName;
use serde_json::to_string_pretty;

use super::{Kind, name_argument};
use crate::cli::admin_client::{Server, ServerArgs, read};
use crate::cli::apply::{self, bindings, overrides};
use crate::cli::output::{escaped, print_body};
use crate::cli::status::DATA_PORT;
use crate::cli::{Failure, object_name};

#[derive(clap::Args, Clone, Debug)]
pub struct GetArgs {
    /// The kind of object, in the singular or the plural
    pub kind: Kind,
    /// Print this object as JSON, which `apply` reads. Without it, all names are listed
    #[arg(value_name = "NAMESPACE/NAME", value_parser = name_argument)]
    pub name: Option<PolicyName>,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub(in crate::cli) async fn run(args: &GetArgs) -> Result<(), Failure> {
    let server = args.server.server(DATA_PORT)?;
    if let Some(name) = &args.name {
        print_body(server.with_progress(document(&server, args.kind, name)).await?.as_bytes());
        return Ok(());
    }
    let mut names = server.with_progress(names(&server, args.kind)).await?;
    if names.is_empty() {
        eprintln!("there are no {}", args.kind.plural());
    }
    names.sort();
    print!("{}", names.iter().map(|name| escaped(name) + "\n").collect::<String>());
    Ok(())
}

async fn names(server: &Server, kind: Kind) -> Result<Vec<String>, Failure> {
    Ok(match kind {
        Kind::Policy => apply::in_force(server).await?.iter().map(|it| object_name(&it.policy.metadata)).collect(),
        Kind::Override => {
            overrides::in_force(server, false).await?.iter().map(|it| object_name(&it.document.metadata)).collect()
        }
        Kind::Binding => {
            bindings::in_force(server).await?.iter().map(|it| object_name(&it.document.metadata)).collect()
        }
    })
}

/// The object without what the cluster adds: its owner, revision and status.
async fn document(server: &Server, kind: Kind, name: &PolicyName) -> Result<String, Failure> {
    server.find_ready().await?;
    let answer = server.get(kind.path(name).as_str()).await?;
    if answer.0 == StatusCode::NOT_FOUND {
        return Err(kind.not_found(name));
    }
    let json = match kind {
        Kind::Policy => to_string_pretty(&read::<PolicyView>(server, answer)?.policy),
        Kind::Override => to_string_pretty(&read::<OverrideView>(server, answer)?.document),
        Kind::Binding => to_string_pretty(&read::<BindingView>(server, answer)?.document),
    };
    json.map_err(Failure::of)
}
