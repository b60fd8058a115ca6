//! Describes a state for the trace of a failed test.

use quorate_operator::cluster::conditions::Progress;

use super::{Machine, Model, PODS_MAX, pod_name};

fn flag(is_set: bool, text: &str) -> &str {
    if is_set { text } else { "" }
}

impl Model {
    /// The step that the operator plans here, if any.
    pub fn planned_step(&self) -> Option<String> {
        self.view().plan.step.as_ref().map(ToString::to_string)
    }

    pub fn summary(&self) -> String {
        let view = self.view();
        let plan = &view.plan;
        let mut lines = vec![format!("{:?} {:?}", self.spec, self.outages)];
        lines.extend((0..PODS_MAX).filter_map(|ordinal| self.describe(ordinal)));
        lines.push(format!("recorded: {:?}, {:?} pods", self.status.operation, view.state.replicas));
        lines.push(format!("planned: {:?}, {:?} pods, {:?}", plan.operation, plan.pods, plan.step));
        lines.extend(self.later_conditions(&view, Progress::Lasting).messages().map(|text| format!("later: {text}")));
        lines.join("\n")
    }

    fn describe(&self, ordinal: usize) -> Option<String> {
        let place = |machine: Option<Machine>| machine.map_or_else(|| "pending".to_owned(), Machine::name);
        let pod = self.pods[ordinal].map(|pod| {
            let flags = [flag(self.running(ordinal).is_some(), " up"), flag(pod.terminating, " terminating")].concat();
            format!("pod {} {}{flags}", pod.template.name(), place(pod.machine))
        });
        let claim = self.claims[ordinal].map(|it| {
            let flags = [flag(it.marked, " marked"), flag(it.terminating, " terminating")].concat();
            format!("claim {} {:?} {}{flags}, node {} {:?}", it.uid, it.class, place(it.machine), it.node, it.content)
        });
        let members = self.members.iter().filter(|member| member.ordinal() == ordinal).map(|member| {
            let role = if member.voter { "voter" } else { "learner" };
            format!("{role} {}{}", member.id, flag(member.leaving, " leaving"))
        });
        let parts: Vec<_> = pod.into_iter().chain(claim).chain(members).collect();
        (!parts.is_empty()).then(|| format!("{}: {}", pod_name(ordinal), parts.join("; ")))
    }
}
