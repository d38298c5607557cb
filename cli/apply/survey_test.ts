// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import { UNVERIFIED } from "./marks.ts";
import type { ApplyNode } from "./ports.ts";
import { surveyCluster } from "./survey.ts";
import { fakeRecords, nodesOf } from "./testing.ts";

function setUp() {
  const [clock, records] = [virtualClock(), fakeRecords()];
  const site = { nodes: nodesOf() as readonly ApplyNode[], failures: [] as string[] };
  const ports = {
    terminal: { print() {} },
    inspect: () => Promise.resolve({ ...site, records, list: () => Promise.resolve([]) }),
  };
  const timing = { clock, signal: new AbortController().signal };
  const survey = (apiMs = 100_000) =>
    clock.until(surveyCluster(ports, timing, { isDryRun: false, apiMs }));
  const later = (change: () => unknown) => clock.at(clock.nowMs() + 50_000, change);
  const mark = () => records.patchNode("w2", { annotations: { [UNVERIFIED]: "{}" } });
  return { site, records, survey, later, mark };
}

Deno.test("a run waits for an API server that restarts, and then sees the marks", async () => {
  const { records, survey, later, mark } = setUp();
  await mark();
  records.isDown = true;
  assert.equal(typeof (await survey()).lease, "string");
  later(() => records.isDown = false);
  assert.equal(typeof (await survey(0)).lease, "string");
  assert.deepEqual((await survey()).leftovers.map(({ id }) => id), ["w2"]);
});

Deno.test("a run waits for a node that is away or in try mode only if it is marked", async () => {
  const all = nodesOf();
  const tried = all.map((node) => (
    node.id === "w2" ? { ...node, storedConfig: all[1]?.config ?? "" } : node
  ));
  const cases = [
    [{ nodes: all.slice(0, 2), failures: ["w2: no answer"] }, /Cannot read all nodes/],
    [{ nodes: tried, failures: [] }, /w2 has a staged configuration or is in try mode/],
  ] as const;
  for (const [unsteady, message] of cases) {
    const { site, survey, later, mark } = setUp();
    Object.assign(site, unsteady);
    later(() => Object.assign(site, { nodes: all, failures: [] }));
    await assert.rejects(survey(), message);
    await mark();
    assert.deepEqual((await survey()).nodes, all);
  }
});
