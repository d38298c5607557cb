// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  AppliedPatches,
  ConfigRollback,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import { MachineAssignment } from "../../../resources/config/machine_assignment.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { effectivePatches, wantedPatches } from "./held_patches.ts";
import { generateMember } from "./testing_member.ts";

type Texts = Record<string, string>;
type Facts = Parameters<typeof wantedPatches>[1];

const labels = { [LABEL_MACHINE_SET]: "workers" };
const patches = (texts: Texts, templates: Texts = {}) =>
  fakeResource(ClusterMachineConfigPatch, "new", {
    patchIds: Object.keys(texts),
    patches: Object.values(texts),
    templates,
  });

function rollback(good: Texts, bad: Texts, templates: Texts = {}) {
  const spec = {
    restored: toPatchSet(patches(good, templates)),
    failed: toPatchSet(patches(bad)),
    admitsOtherChanges: true,
  };
  return { rollbacks: [fakeResource(ConfigRollback, "old", spec, { labels })] };
}

function wanted(desired: Texts, facts: Partial<Facts>, set = "workers") {
  return effectivePatches({ id: "new", labels: { [LABEL_MACHINE_SET]: set } }, {
    desired: patches(desired),
    rollbacks: [],
    holds: {},
    applied: undefined,
    assignment: undefined,
    config: undefined,
    status: undefined,
    ...facts,
  });
}

const texts = (...request: Parameters<typeof wanted>) => wanted(...request)?.spec.patches.join(" ");

Deno.test("a new machine gets each held patch at its last good version, and the others as desired", () => {
  const desired = { a: "first", b: "bad", c: "newer" };
  strictEqual(texts(desired, rollback({ b: "good" }, { b: "bad" })), "first good newer");
  strictEqual(texts(desired, rollback({}, { b: "bad" }), "others"), "first newer");
  strictEqual(texts({ b: "fixed" }, rollback({ b: "good" }, { b: "bad" })), "fixed");
  strictEqual(texts({ a: "first" }, rollback({ b: "good" }, { b: "bad" })), "first");
});

Deno.test("a deleted patch returns in its place, but only where it applied", () => {
  const [before, after] = [{ a: "first", b: "needed", c: "last" }, { a: "first", c: "last" }];
  strictEqual(texts(after, rollback(before, after)), "first needed last");
  strictEqual(texts(after, rollback(before, after), "others"), "first last");
  strictEqual(texts(after, rollback(before, after, { b: "" })), "first last");
});

Deno.test("a new machine never gets the variables of the machine that was rolled back", () => {
  const held = rollback({ a: "name: old-1" }, { a: "bad" }, { a: "name: $(machine:hostname)" });
  const assignment = fakeResource(MachineAssignment, "new", { variables: { hostname: "new-2" } });
  match(texts({ a: "bad" }, { ...held, assignment }) ?? "", /^name: new-2\s*$/);
  strictEqual(wanted({ a: "bad" }, held)?.hold, undefined);
});

Deno.test("a machine whose patches are unknown has the good version only if it joined with it, until the hold ends", () => {
  const [good, bad] = ["machine: {nodeLabels: {a: good}}", "machine: {nodeLabels: {a: bad}}"];
  const held = rollback({ a: good }, { a: bad });
  const status = fakeResource(ClusterMachineConfigStatus, "new", { applyingSha256: "1" });
  const joined = generateMember({ patches: wanted({ a: bad }, held) });
  deepStrictEqual(joined.spec.origin?.heldPatches, ["a"]);
  const older = fakeResource(ClusterMachineConfig, "new", {});
  strictEqual(texts({ a: bad }, { ...held, status, config: older }), bad);
  strictEqual(texts({ a: bad }, { ...held, status, config: joined }), good);
  const second = rollback({ b: "good" }, { b: "bad" });
  strictEqual(texts({ b: "bad" }, { ...second, status, config: joined }), "bad");
  const retried = wanted({ a: bad }, { status, config: joined });
  const next = generateMember({ patches: retried, status, current: joined });
  ok(new TextDecoder().decode(next.spec.data).includes("a: bad"));
  deepStrictEqual(next.spec.origin?.heldPatches, []);
});

function runs(running: Texts, fields: object = {}): Partial<Facts> {
  return {
    status: fakeResource(ClusterMachineConfigStatus, "new", {
      clusterMachineConfigSha256: "1",
      ...fields,
    }),
    applied: fakeResource(AppliedPatches, "new", {
      configSha256: "1",
      passed: toPatchSet(patches(running)),
    }),
  };
}

const HELD = rollback({ a: "good" }, { a: "bad" });
const BOTH = { a: "bad", b: "urgent" };

function heldOn(id: string, fields: object): Partial<Facts> {
  return {
    rollbacks: HELD.rollbacks.map(({ spec }) =>
      fakeResource(ConfigRollback, id, { ...spec, ...fields }, { labels })
    ),
  };
}

Deno.test("a running machine keeps its own version of a held patch, and gets the others", () => {
  strictEqual(texts(BOTH, { ...HELD, ...runs({ a: "older" }) }), "older urgent");
  strictEqual(texts(BOTH, { ...HELD, ...runs({}) }), "urgent");
  strictEqual(texts(BOTH, { ...HELD, ...runs({ a: "bad" }) }), "bad urgent");
  strictEqual(
    texts({ b: "urgent" }, { ...rollback({ a: "good" }, {}), ...runs({ a: "good" }) }, "others"),
    "good urgent",
  );
});

Deno.test("a held patch is not taken from a machine that may have just got it", () => {
  for (const fields of [{ applyingSha256: "2" }, { clusterMachineConfigSha256: "2" }]) {
    const result = wanted(BOTH, { ...HELD, ...runs({ a: "good" }, fields) });
    deepStrictEqual([result?.spec.patches, result?.isUndecided], [["bad", "urgent"], true]);
  }
});

Deno.test("the machine that is rolled back gets other patches once it has recovered", () => {
  strictEqual(texts(BOTH, heldOn("new", {})), "good");
  strictEqual(texts({ a: "fixed" }, heldOn("new", {})), "fixed");
  strictEqual(texts(BOTH, heldOn("new", { isComplete: true })), "good urgent");
});

Deno.test("a rollback of 0.5.0 leaves the generator's input as it was", () => {
  const old = { isComplete: true, admitsOtherChanges: false };
  strictEqual(texts(BOTH, { ...heldOn("new", old), ...runs({ a: "good" }) }), "good");
  strictEqual(texts(BOTH, { ...heldOn("old", old), ...runs({ a: "good" }) }), "bad urgent");
});
