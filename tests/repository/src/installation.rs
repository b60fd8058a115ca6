//! The files for the installation agree with their sources. Scenarios on a real Kubernetes cluster test whether they
//! work.

use std::path::Path;
use std::process::{Command, Output};

use quorate_harness::files::{repository_path, repository_text};
use serde::Deserialize;
use serde_yaml::Value;

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn documents(path: &str) -> Vec<Value> {
    let text = repository_text(path);
    serde_yaml::Deserializer::from_str(&text).map(|document| Value::deserialize(document).unwrap()).collect()
}

fn crd_files() -> Vec<String> {
    ["quotabindings", "quotaoverrides", "quotapolicies", "ratelimitclusters"].map(|name| format!("{name}.yaml")).into()
}

#[test]
fn chart_contains_the_generated_crds() {
    let mut chart_crds: Vec<_> = std::fs::read_dir(repository_path("helm/quorate/files/crds"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    chart_crds.sort();
    assert_eq!(chart_crds, crd_files());
    for name in crd_files() {
        let [generated, chart_crds] =
            ["manifests/crds", "helm/quorate/files/crds"].map(|folder| repository_text(&format!("{folder}/{name}")));
        assert!(
            generated == chart_crds,
            "helm/quorate/files/crds/{name} differs from manifests/crds; run: make generate"
        );
    }
}

#[test]
fn rendered_manifest_contains_the_generated_crds_and_keeps_them() {
    let rendered = documents("manifests/install.yaml");
    for name in crd_files() {
        let mut expected = documents(&format!("manifests/crds/{name}")).remove(0);
        let keep = serde_yaml::from_str(&format!("{{helm.sh/resource-policy: keep, quorate.dev/version: {VERSION}}}"))
            .unwrap();
        expected["metadata"].as_mapping_mut().unwrap().insert("annotations".into(), keep);
        assert!(rendered.contains(&expected), "manifests/install.yaml has a different {name}; run: make generate");
    }
}

#[test]
fn all_installation_files_have_the_same_version() {
    let chart = &documents("helm/quorate/Chart.yaml")[0];
    assert_eq!((&chart["version"], &chart["appVersion"]), (&VERSION.into(), &VERSION.into()));
    for sample in ["kubernetes", "envoy-gateway"] {
        assert_eq!(documents(&format!("manifests/samples/{sample}/cluster.yaml"))[0]["spec"]["version"], VERSION);
    }
    let dockerfile = repository_text("Dockerfile");
    assert_eq!(dockerfile.matches(&format!("image.version=\"{VERSION}\"")).count(), 2);
    for image in ["quorate/ratelimiter", "quorate/operator"] {
        assert!(dockerfile.contains(&format!("{image}:{VERSION} ")), "{image}");
    }
    let operator = format!("quorate/operator:{VERSION}");
    let rendered = documents("manifests/install.yaml");
    let deployment = rendered.iter().find(|object| object["kind"] == "Deployment").unwrap();
    assert_eq!(deployment["spec"]["template"]["spec"]["containers"][0]["image"], operator.as_str());
}

/// The profile `restricted-v2` of `OpenShift` refuses a pod that chooses its own user.
#[test]
fn operator_runs_without_root_as_any_user() {
    let pod = &documents("helm/quorate/values.yaml")[0]["podSecurityContext"];
    assert_eq!((&pod["runAsNonRoot"], pod.get("runAsUser"), pod.get("runAsGroup")), (&true.into(), None, None));
    // The kubelet can only verify that a numeric user is not root.
    assert_eq!(repository_text("Dockerfile").matches("\nUSER 65532:65532\n").count(), 2);
}

#[test]
fn operator_has_the_label_that_the_network_policies_select() {
    // The NetworkPolicies that the operator creates for limiters refer to this label:
    // operator/src/cluster/build/network.rs.
    let golden = documents("operator/tests/golden/shortest.yaml");
    let policy = golden.iter().find(|object| object["kind"] == "NetworkPolicy").unwrap();
    let admitted = policy["spec"]["ingress"]
        .as_sequence()
        .unwrap()
        .iter()
        .flat_map(|rule| rule["from"].as_sequence().into_iter().flatten());
    let labels: Vec<_> = admitted
        .filter(|peer| !peer["namespaceSelector"].is_null())
        .map(|peer| &peer["podSelector"]["matchLabels"])
        .collect();
    let rendered = documents("manifests/install.yaml");
    let deployment = rendered.iter().find(|object| object["kind"] == "Deployment").unwrap();
    let operator = &deployment["spec"]["template"]["metadata"]["labels"];
    assert_eq!(labels.len(), 1);
    for (name, value) in labels[0].as_mapping().unwrap() {
        assert_eq!(&operator[name], value);
    }
}

#[test]
fn compose_file_matches_dockerfile_and_nginx() {
    let value = {
        let mut value: Value = serde_yaml::from_str(&repository_text("compose.yaml")).unwrap();
        value.apply_merge().unwrap();
        value
    };
    let published = |service: &str| value["services"][service]["ports"][0].as_str().unwrap().to_owned();
    for (service, port) in [
        ("limiter-1", "127.0.0.1:20001:20001"),
        ("limiter-2", "127.0.0.1:20002:20001"),
        ("limiter-3", "127.0.0.1:20003:20001"),
        ("nginx", "127.0.0.1:9999:9999"),
        ("prometheus", "127.0.0.1:9090:9090"),
        ("grafana", "127.0.0.1:3000:3000"),
    ] {
        assert_eq!(published(service), port, "{service}");
    }
    let (dockerfile, nginx, prometheus) = (
        repository_text("Dockerfile"),
        repository_text("compose/nginx.conf"),
        repository_text("compose/prometheus.yml"),
    );
    let services = value["services"].as_mapping().unwrap().values();
    let builds: Vec<_> = services.filter_map(|service| service.get("build")).collect();
    assert_eq!(builds.len(), 1, "only one service may build the image: concurrent builds of one tag can fail");
    let stage = builds[0]["target"].as_str().unwrap();
    for name in ["limiter-1", "limiter-2", "limiter-3"] {
        let limiter = &value["services"][name];
        assert_eq!(limiter["image"], Value::from(format!("quorate/ratelimiter:{VERSION}")));
        assert_eq!(limiter["pull_policy"], "never", "{name} must use the image that Compose builds");
        assert!(dockerfile.contains(&format!(" AS {stage}\n")), "the Dockerfile must have a stage {stage}");
        let (_, image) = dockerfile.split_once(&format!(" AS {stage}\n")).unwrap();
        let image = image.split("\nFROM ").next().unwrap();
        let program = limiter["healthcheck"]["test"][1].as_str().unwrap();
        assert!(image.contains(&format!("ENTRYPOINT [\"{program}\"]")), "{program} must be the program of the image");
        let folder = limiter["environment"]["DATA_DIR"].as_str().unwrap();
        assert_eq!(limiter["volumes"][0], Value::from(format!("{name}:{folder}")));
        assert!(
            repository_text("images/collect").contains(&format!("\"$2{folder}\"")),
            "any user of the image must be able to write to {folder}"
        );
        assert_eq!(limiter["environment"]["NODE_ID"], Value::from(name));
        let contacts = limiter["environment"]["CLUSTERS"].as_str().unwrap();
        assert!(contacts.contains(&format!("{name}:50011")), "{contacts}");
        assert!(nginx.contains(&format!("server {name}:20001 ")), "nginx must forward requests to {name}");
        assert!(prometheus.contains(&format!("\"{name}:20301\"")), "Prometheus must scrape {name}");
    }
    let services = value["services"].as_mapping().unwrap().values();
    let volumes = services.filter_map(|service| service["volumes"].as_sequence()).flatten();
    for file in volumes.filter_map(|volume| volume.as_str()?.split(':').next()?.strip_prefix("./")) {
        assert!(repository_path(file).metadata().is_ok_and(|it| it.len() > 0), "{file} must exist and not be empty");
    }
}

/// Copies the Docker context of the repository at `root` into the directory `copy`.
fn copy_docker_context(root: &Path, copy: &Path) -> Output {
    Command::new("bash").arg(root.join("tests/docker-context.sh")).arg(copy).output().unwrap()
}

#[test]
fn docker_context_has_the_whole_workspace_and_no_build_results() {
    let copy = tempfile::tempdir().unwrap();
    let copied = copy_docker_context(&repository_path(""), copy.path());
    assert!(copied.status.success(), "{}", String::from_utf8_lossy(&copied.stderr));
    let arguments = ["metadata", "--locked", "--offline", "--no-deps", "--format-version=1"];
    let metadata = Command::new(env!("CARGO")).args(arguments).current_dir(&copy).output().unwrap();
    assert!(metadata.status.success(), "{}", String::from_utf8_lossy(&metadata.stderr));
    for needed in ["Cargo.lock", "Makefile", "README.md", "images/collect", "images/sbom", "node/server/proto"] {
        assert!(copy.path().join(needed).exists(), ".dockerignore must not exclude {needed}");
    }
    for excluded in [".git", "target"] {
        assert!(!copy.path().join(excluded).exists(), ".dockerignore must exclude {excluded}");
    }
}

#[test]
fn copy_of_the_docker_context_follows_dockers_patterns_or_fails() {
    let root = tempfile::tempdir().unwrap();
    let kept = ["a/data/file", "database", "a/b/cached"];
    let excluded = ["data/file", "a/b/c", "cache/file", "a/b/cache/file"];
    for file in kept.iter().chain(&excluded).chain(&["tests/docker-context.sh"]).map(|file| root.path().join(file)) {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, repository_text("tests/docker-context.sh")).unwrap();
    }
    let copy_with = |patterns: &str| {
        std::fs::write(root.path().join(".dockerignore"), patterns).unwrap();
        let copy = tempfile::tempdir().unwrap();
        (copy_docker_context(root.path(), copy.path()), copy)
    };

    // Unlike in .gitignore, a name without a slash matches only in the root.
    let (copied, copy) = copy_with("# database\n\ndata\n**/cache\na/b/c");
    assert!(copied.status.success(), "{}", String::from_utf8_lossy(&copied.stderr));
    let modified = |root: &Path, file: &str| root.join(file).metadata().and_then(|file| file.modified()).ok();
    for file in kept {
        assert_eq!(modified(copy.path(), file), modified(root.path(), file), "{file}");
    }
    for file in excluded {
        assert!(!copy.path().join(file).exists(), "{file}");
    }

    for pattern in ["*", "!data", "*.md", "/data", "data/", "a/../data", "a/**/c", " data"] {
        let (refused, _) = copy_with(pattern);
        let message = String::from_utf8_lossy(&refused.stderr);
        assert!(!refused.status.success() && message.contains("is not supported"), "{pattern}: {message}");
    }
}

#[test]
fn dockerfile_and_release_use_the_rust_version_of_the_workspace() {
    let rust = env!("CARGO_PKG_RUST_VERSION");
    assert!(repository_text("Dockerfile").contains(&format!("FROM rust:{rust}-")));
    let workflow = repository_text(".github/workflows/release.yaml");
    for pin in ["container: rust:", "rustup toolchain install ", "rustup default "] {
        assert!(workflow.contains(&format!("{pin}{rust}.")), "release.yaml must contain `{pin}{rust}.PATCH`");
    }
}

#[test]
fn installation_guides_name_the_current_version() {
    for page in ["docs/guides/install.md", "SECURITY.md"] {
        let text = repository_text(page);
        let numbers = text.split(|c: char| !c.is_ascii_digit() && c != '.').map(|number| number.trim_matches('.'));
        let versions: Vec<_> = numbers.filter(|number| number.split('.').count() == 3).collect();
        assert!(!versions.is_empty() && versions.iter().all(|version| *version == VERSION), "{page}: {versions:?}");
    }
}

#[test]
fn images_list_all_crates_of_their_programs() {
    for (package, library) in [("quorate-node", "openraft"), ("quorate-operator", "kube")] {
        let list = Command::new(repository_path("images/sbom")).arg(package).output().unwrap();
        assert!(list.status.success(), "{}", String::from_utf8_lossy(&list.stderr));
        let list: serde_json::Value = serde_json::from_slice(&list.stdout).unwrap();
        assert_eq!(
            (&list["bomFormat"], &list["metadata"]["component"]["name"]),
            (&"CycloneDX".into(), &package.into())
        );
        let crates = list["components"].as_array().unwrap();
        assert!(crates.iter().any(|component| component["name"] == library), "{library}");
        assert!(crates.iter().all(|component| component["licenses"][0]["expression"].is_string()));
    }
}

#[test]
fn dashboards_and_alerts_use_only_documented_metrics() {
    let documented = repository_text("docs/reference/metrics.md");
    let dashboards = ["overview", "policy", "cluster", "operator"].map(|name| -> serde_json::Value {
        serde_json::from_str(&repository_text(&format!("helm/quorate/files/dashboards/{name}.json"))).unwrap()
    });
    let panels = dashboards.iter().flat_map(|dashboard| dashboard["panels"].as_array().unwrap());
    let targets = panels.flat_map(|panel| panel["targets"].as_array().unwrap());
    let alerts = alerts();
    let alerts = alerts.iter().map(|alert| alert["expr"].as_str().unwrap());
    for expression in targets.map(|target| target["expr"].as_str().unwrap()).chain(alerts) {
        let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
        for name in expression.split(|c| !is_name(c)).filter(|word| word.starts_with("quorate_")) {
            let name = ["_bucket", "_count"].iter().find_map(|end| name.strip_suffix(end)).unwrap_or(name);
            assert!(documented.contains(&format!("| `{name}")), "{name}, in {expression}");
        }
    }
}

fn alerts() -> Vec<Value> {
    let rules: Value = serde_yaml::from_str(&repository_text("helm/quorate/files/alerts.yaml")).unwrap();
    let groups = rules["groups"].as_sequence().unwrap();
    groups.iter().flat_map(|group| group["rules"].as_sequence().unwrap().clone()).collect()
}

#[test]
fn every_alert_is_in_the_runbook_and_has_a_test() {
    let (runbook, tests) = (repository_text("docs/guides/runbook.md"), repository_text("tests/alerts/alerts.yaml"));
    for alert in alerts() {
        let name = alert["alert"].as_str().unwrap();
        assert!(runbook.contains(&format!("`{name}`")), "the runbook does not list {name}");
        assert!(tests.contains(&format!("alertname: {name}\n")), "no test of {name}");
    }
}
