// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ConfigRollback, toPatchSet } from "../../../resources/config/config_rollback.ts";
import { MachineAssignment } from "../../../resources/config/machine_assignment.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { wantedPatches } from "./held_patches.ts";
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
  };
  return { rollbacks: [fakeResource(ConfigRollback, "old", spec, { labels })] };
}

function wanted(desired: Texts, facts: Partial<Facts>, set = "workers") {
  return wantedPatches({ id: "new", labels: { [LABEL_MACHINE_SET]: set } }, {
    desired: patches(desired),
    rollbacks: [],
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
  strictEqual(wanted({ a: "bad" }, held)?.held, undefined);
});

Deno.test("a running machine has the good version only if it joined with it, until the hold ends", () => {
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
