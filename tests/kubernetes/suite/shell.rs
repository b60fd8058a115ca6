//! Runs the commands of the guides as a user does.

use quorate_harness::files::{repository_text, target_folder};
use quorate_harness::s3::{ACCESS_KEY, SECRET_KEY};
use quorate_kubernetes_tests::commands::{kubectl, try_run_shell};
use quorate_kubernetes_tests::namespace::TestNamespace;
use tempfile::TempDir;

/// The shell of a user who has the plugin, and whose context has the scenario's namespace.
pub struct Shell(pub TempDir);

impl Shell {
    pub fn new(namespace: &TestNamespace<'_>) -> Self {
        let shell = Self(tempfile::tempdir().expect("a directory"));
        std::fs::write(shell.0.path().join("kubeconfig"), kubectl("config view --minify --flatten")).unwrap();
        shell.run(&format!("kubectl config set-context --current --namespace {}", namespace.name()));
        shell
    }

    pub fn try_run(&self, commands: &str) -> Result<String, String> {
        let (directory, programs) = (self.0.path().display(), target_folder().join("debug"));
        let result = try_run_shell(&format!(
            "cd {directory}\nexport KUBECONFIG={directory}/kubeconfig PATH={}:$PATH\n\
             AWS_ACCESS_KEY_ID={ACCESS_KEY} AWS_SECRET_ACCESS_KEY={SECRET_KEY}\n{commands}",
            programs.display()
        ));
        println!("$ {}\n{}", commands.trim_end(), result.as_ref().unwrap_or_else(|error| error).trim_end());
        result
    }

    pub fn run(&self, commands: &str) -> String {
        self.try_run(commands).unwrap_or_else(|error| panic!("{error}"))
    }
}

/// The `sh` blocks in a section of a guide. `heading` begins with its `#`.
pub fn commands_in<const BLOCKS: usize>(guide: &str, heading: &str) -> [String; BLOCKS] {
    blocks_in(guide, heading, "sh")
}

/// The blocks of a language in a section of a guide.
pub fn blocks_in<const BLOCKS: usize>(guide: &str, heading: &str, language: &str) -> [String; BLOCKS] {
    let fence = format!("```{language}\n");
    let page = repository_text(guide);
    let (_, rest) = page.split_once(&format!("\n{heading}\n")).unwrap_or_else(|| panic!("{guide} lacks {heading}"));
    let blocks = rest.split("\n##").next().unwrap().split(&fence).skip(1);
    let blocks: Vec<_> = blocks.map(|rest| rest.split("```").next().unwrap().to_owned()).collect();
    blocks.try_into().unwrap_or_else(|blocks| panic!("{heading} should have {BLOCKS} blocks: {blocks:#?}"))
}
