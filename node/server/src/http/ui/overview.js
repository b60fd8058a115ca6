// The top of the page: whether the cluster is healthy, and how much it does.

import { largeCurve, rateText } from "./curves.js";
import { count, find, number, setText, setTitle } from "./dom.js";
import { GAP, ratesOf, TOTAL } from "./history.js";

/** @import {Cluster, Usage} from "./api.js" */

/**
 * @param {"good" | "warning" | "bad" | "unknown"} level
 * @param {string} word
 * @param {string} summary
 */
export function showState(level, word, summary) {
  find("health-tile").dataset.level = level;
  setText("health", word);
  setText("summary", summary);
  setTitle({ state: word });
}

/** @param {Cluster} cluster */
export function showHealth({ clusterId, leader, members }) {
  const voters = members.filter((member) => member.role === "Voter");
  const reachable = `${voters.filter((voter) => voter.reachable).length} of ${count(voters.length, "voter")} reachable`;
  const name = members.find((member) => member.id === leader)?.name;
  if (!clusterId) showState("warning", "Starting", "This node has not joined a cluster yet.");
  else if (!name) showState("bad", "Down", `No leader, ${reachable}`);
  else if (members.every((member) => member.reachable)) showState("good", "Healthy", `Led by ${name}, ${reachable}`);
  else showState("warning", "Degraded", `Led by ${name}, ${reachable}`);
}

/**
 * @param {string} id
 * @param {string} figure
 * @param {string} note
 */
export function showTile(id, figure, note) {
  setText(`${id}-total`, figure);
  setText(`${id}-note`, note);
}

/** @param {Usage} usage */
export const minutesOf = (usage) => Math.max(1, Math.round(usage.seconds / 60));

/**
 * Neither a few nor nearly all are rounded away.
 * @param {number} part
 * @param {number} all
 */
function share(part, all) {
  if (part === 0 || part === all) return part === 0 ? "0" : "100";
  const percent = Math.round(100 * part / all);
  return percent < 1 ? "< 1" : percent > 99 ? "> 99" : String(percent);
}

/** @param {Usage} usage */
export function showTotals(usage) {
  const now = ratesOf(TOTAL).filter(({ at }) => Date.now() - at <= GAP).at(-1);
  showTile("admitted", number(usage.hits - usage.denied), `hits in ${minutesOf(usage)} min`);
  showTile("denied", number(usage.denied), `${share(usage.denied, usage.hits)} % of all hits`);
  setText("admitted-rate", `now ${now ? rateText(Math.max(0, now.hits - now.denied)) : "…"}/s`);
  setText("denied-rate", `now ${now ? rateText(now.denied) : "…"}/s`);
  find("traffic").replaceChildren(largeCurve(TOTAL));
}
