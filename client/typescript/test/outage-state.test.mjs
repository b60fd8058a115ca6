// The outage state machine, against the table that all client libraries share.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { OutageState } from "../dist/outage-state.js";

const cases = JSON.parse(readFileSync(new URL("../../../tests/clients/outage_states.json", import.meta.url), "utf8"));
assert.ok(cases.length > 0);

for (const { name, timeoutMs, discountsLateness = false, steps } of cases) {
  test(name, () => {
    const state = new OutageState(timeoutMs);
    state.discountsLateness = discountsLateness;
    for (const { at, until = at, every = 1, event, then } of steps) {
      for (let now = at; now <= until; now += every) {
        const actions = state.step(event, now);
        const words = [state.phase, ...(state.admits(now) ? ["admits"] : []), ...actions];
        const got = words.join(" ").replace("setTimer", `setTimer(${state.tickAt - now})`);
        assert.equal(got, then, `${event} at ${now}: got "${got}", expected "${then}"`);
      }
    }
  });
}
