//! The pages. Each is a template whose lines `{{NAME}}` are replaced with generated parts.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use prometheus::proto::MetricType;
use quorate_crds::cluster_settings::{Source, VARIABLES};
use quorate_node_server::metrics::described;

use crate::help::{Entry, Help, Section};
use crate::markdown::{anchor, cell, inline, row, sentence};
use crate::{Result, repository};

const COMMANDS: &str = "Commands";
/// Every command of the plugin has them, so no command mentions them.
const GLOBAL_FLAGS: &str = "Global flags";
const PROGRAMS: [&str; 3] = ["ratelimiter", "quorate-operator", "kubectl-quorate"];

pub struct Page {
    /// From the root of the repository.
    pub path: String,
    pub text: String,
}

/// Markdown by the name of its place in a template.
type Parts = BTreeMap<String, String>;

pub fn all(programs: &Path) -> Result<[Page; 3]> {
    Ok([page("settings", settings(programs)?)?, page("commands", commands(programs)?)?, page("metrics", metrics()?)?])
}

fn page(name: &str, parts: Parts) -> Result<Page> {
    let template = format!("tests/reference/templates/{name}.md.in");
    let text = fill(&fs::read_to_string(repository().join(&template))?, parts);
    Ok(Page { path: format!("docs/reference/{name}.md"), text: text.map_err(|error| format!("{template}: {error}"))? })
}

fn fill(template: &str, mut parts: Parts) -> Result<String> {
    let mut text = String::new();
    for line in template.lines() {
        match line.strip_prefix("{{").and_then(|line| line.strip_suffix("}}")) {
            Some(name) => writeln!(text, "{}", parts.remove(name).ok_or(format!("nothing fills {line}"))?.trim())?,
            None => writeln!(text, "{line}")?,
        }
    }
    match parts.into_keys().next() {
        Some(name) => Err(format!("add a line {{{{{name}}}}}").into()),
        None => Ok(text),
    }
}

fn variable(setting: &Entry) -> Result<&str> {
    Ok(setting.variable.as_deref().ok_or_else(|| format!("the setting {} has no variable", setting.syntax))?)
}

/// A default of one word is a value, and a longer one describes the value.
fn default(entry: &Entry) -> String {
    match &entry.default {
        Some(words) if words.contains(' ') => inline(words),
        Some(value) => format!("`{value}`"),
        None => String::new(),
    }
}

/// All that is known about an entry but its default, as the cell of a table.
fn meaning(entry: &Entry) -> String {
    let values = entry.values.as_ref().map(|values| format!(" One of `{}`.", values.replace(", ", "`, `")));
    cell(&entry.paragraphs) + &values.unwrap_or_default()
}

fn settings(programs: &Path) -> Result<Parts> {
    let sections = |program: &str| -> Result<Vec<Section>> {
        let sections = Help::of(&programs.join(program), None)?.sections;
        Ok(sections.into_iter().filter(|section| section.title != COMMANDS).collect())
    };
    let mut parts = Parts::new();
    let mut overview = "| topic | settings |\n|---|---|\n".to_owned();
    let mut on_kubernetes = "| setting | on Kubernetes |\n|---|---|\n".to_owned();
    for section in sections("ratelimiter")? {
        let details = parts.entry(section.title.clone()).or_default();
        let mut index = Vec::new();
        for setting in &section.entries {
            let name = variable(setting)?;
            let default = default(setting);
            let link = format!("[`{name}`](#{})", anchor(name));
            let default = if default.is_empty() { default } else { format!(" Default: {default}.") };
            let summary = sentence(&setting.paragraphs[0]);
            let flag = &setting.syntax;
            writeln!(details, "### `{name}`\n\n{summary}{default} Flag: `{flag}`.\n")?;
            for paragraph in &setting.paragraphs[1..] {
                writeln!(details, "{}\n", inline(paragraph))?;
            }
            match VARIABLES.iter().find(|(its, _)| *its == name) {
                Some((_, Source::Field(field))) => on_kubernetes += &row(&[&link, &format!("`spec.{field}`")]),
                Some((_, Source::Env(_))) => on_kubernetes += &row(&[&link, "`spec.env`"]),
                Some((_, Source::Operator(_))) | None => {}
            }
            index.push(link);
        }
        overview += &row(&[&section.title, &index.join(", ")]);
    }
    let mut operator = "| setting | default | |\n|---|---|---|\n".to_owned();
    for setting in sections("quorate-operator")?.iter().flat_map(|section| &section.entries) {
        operator += &row(&[&format!("`{}`", variable(setting)?), &default(setting), &meaning(setting)]);
    }
    parts.insert("overview".to_owned(), overview);
    parts.insert("on Kubernetes".to_owned(), on_kubernetes);
    parts.insert("operator".to_owned(), operator);
    Ok(parts)
}

fn commands(programs: &Path) -> Result<Parts> {
    let mut parts = Parts::new();
    let mut earlier: BTreeMap<String, PrintedCommand> = BTreeMap::new();
    for name in PROGRAMS {
        let program = programs.join(name);
        // kubectl runs its plugins under another name.
        let name = name.replace("kubectl-", "kubectl ");
        let mut overview = "| command | |\n|---|---|\n".to_owned();
        let mut details = String::new();
        let sections = Help::of(&program, None)?.sections.into_iter();
        for command in sections.filter(|section| section.title == COMMANDS).flat_map(|section| section.entries) {
            let title = format!("{name} {}", command.syntax);
            overview += &row(&[&format!("[`{}`](#{})", command.syntax, anchor(&title)), &cell(&command.paragraphs)]);
            let mut help = Help::of(&program, Some(&command.syntax))?;
            if let Some(original) = earlier.get(&command.syntax) {
                link_repeated_flags(&mut help, original);
            }
            writeln!(details, "### `{title}`\n\n{}", command_text(&help, &mut parts)?)?;
            earlier.insert(command.syntax, PrintedCommand { title, help });
        }
        parts.insert(format!("{name}: overview"), overview);
        parts.insert(format!("{name}: commands"), details);
    }
    Ok(parts)
}

struct PrintedCommand {
    title: String,
    help: Help,
}

/// Replaces the flags that another program's command of the same name has too by one entry that links to them.
fn link_repeated_flags(help: &mut Help, original: &PrintedCommand) {
    let is_repeated = |entry: &Entry| original.help.sections.iter().any(|section| section.entries.contains(entry));
    let Some(options) = help.sections.iter_mut().find(|section| section.title == "Options") else { return };
    let repeated: Vec<_> = options.entries.iter().filter(|it| is_repeated(it)).map(|it| it.syntax.clone()).collect();
    if repeated.len() > 1 {
        let link = format!("As in [`{}`](#{})", original.title, anchor(&original.title));
        options.entries.retain(|entry| !is_repeated(entry));
        options.entries.push(Entry { syntax: repeated.join("`, `"), paragraphs: vec![link], ..Entry::default() });
    }
}

/// Flags with a heading of their own belong to several commands. They are added to `shared`, and the text links to them.
fn command_text(help: &Help, shared: &mut Parts) -> Result<String> {
    let mut text = format!("{}\n\n```text\n{}\n```\n\n", cell(&help.about), help.usage);
    let (own, others): (Vec<_>, Vec<_>) =
        help.sections.iter().partition(|section| ["Arguments", "Options"].contains(&section.title.as_str()));
    if !own.is_empty() {
        writeln!(text, "{}", flags(own.iter().flat_map(|section| &section.entries)))?;
    }
    for Section { title, entries } in others {
        let table = flags(entries.iter());
        if *shared.entry(title.clone()).or_insert_with(|| table.clone()) != table {
            return Err(format!("commands have different flags below the heading {title}").into());
        }
        if title != GLOBAL_FLAGS {
            writeln!(text, "It accepts the [{}](#{}).\n", title.to_lowercase(), anchor(title))?;
        }
    }
    for paragraph in &help.epilogue {
        match paragraph.strip_prefix("Examples:\n  ") {
            Some(lines) => writeln!(text, "Examples:\n\n```text\n{}\n```\n", lines.replace("\n  ", "\n"))?,
            None => writeln!(text, "{}\n", inline(paragraph))?,
        }
    }
    Ok(text.trim_end().to_owned() + "\n")
}

fn flags<'a>(entries: impl Iterator<Item = &'a Entry>) -> String {
    let mut table = "| argument | default | |\n|---|---|---|\n".to_owned();
    for entry in entries {
        let variable = entry.variable.as_ref().map(|name| format!(" The variable `{name}` sets it too."));
        table +=
            &row(&[&format!("`{}`", entry.syntax), &default(entry), &(meaning(entry) + &variable.unwrap_or_default())]);
    }
    table
}

fn metrics() -> Result<Parts> {
    const HEAD: &str = "| metric | type | meaning |\n|---|---|---|\n";
    let mut parts = Parts::new();
    for group in described::groups() {
        let rows = group.metrics.iter().map(|it| metric(it.name, &it.labels.join(","), it.kind, it.help));
        parts.insert(group.title.to_owned(), HEAD.to_owned() + &rows.collect::<String>());
    }
    let mut table = HEAD.to_owned();
    for collector in quorate_operator::metrics::Metrics::new()?.collectors() {
        for (description, family) in collector.desc().into_iter().zip(collector.collect()) {
            let labels = description.variable_labels.join(",");
            table += &metric(&description.fq_name, &labels, family.get_field_type(), &description.help);
        }
    }
    parts.insert("operator".to_owned(), table);
    Ok(parts)
}

fn metric(name: &str, labels: &str, kind: MetricType, help: &str) -> String {
    let series = if labels.is_empty() { format!("`{name}`") } else { format!("`{name}{{{labels}}}`") };
    row(&[&series, &format!("{kind:?}").to_lowercase(), &inline(help)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn template_must_have_one_place_for_each_part() {
        let fill =
            |template| fill(template, [("a".to_owned(), "A\n\n".to_owned())].into()).map_err(|it| it.to_string());
        assert_eq!(fill("# T\n{{a}}\nend"), Ok("# T\nA\nend\n".to_owned()));
        assert_eq!(fill("# T"), Err("add a line {{a}}".to_owned()));
        assert_eq!(fill("{{a}}\n{{b}}"), Err("nothing fills {{b}}".to_owned()));
    }
}
