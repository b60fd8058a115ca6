//! Tests that compare the files of the repository with each other: layers, pages, chart and manifests.
#![cfg(test)]

mod architecture;
mod builds;
mod client_codes;
mod documentation;
mod installation;
mod layers;
mod links;
mod markdown;
mod modules;
