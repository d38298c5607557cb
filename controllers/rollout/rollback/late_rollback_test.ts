// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { LateFailure_Verdict as Verdict } from "../../../proto/gen/batuta/incident_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  AppliedPatches,
  ConfigRollback,
  heldPatches,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { versionsOfChange } from "../../../resources/config/patch_versions.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { changedSettings } from "../../../talos/config/effects/settings.ts";
import { recordPatches } from "./applied_patches.ts";
import { mayReboot } from "./late_rollback.ts";
import { planRollback, type RollbackFacts } from "./rollback_plan.ts";

const patches = (texts: Record<string, string>) =>
  fakeResource(ClusterMachineConfigPatch, "w1", {
    patchIds: Object.keys(texts),
    patches: Object.values(texts),
  });
const [good, bad] = [toPatchSet(patches({ a: "good" })), toPatchSet(patches({ a: "bad" }))];

function watch(verdict: Verdict, machine = "w1") {
  const changes = versionsOfChange({ before: good, after: bad });
  const failure = { summary: "shop is down", detected: { seconds: 20n } };
  return fakeResource(RolloutWatch, "c", { failures: [{ verdict, machine, changes, failure }] });
}

function applied(fields: object) {
  const spec = { configSha256: "1", earlier: good, passed: bad, ...fields };
  return { applied: fakeResource(AppliedPatches, "w1", spec) };
}

function plan(facts: Partial<RollbackFacts>) {
  const result = planRollback(fakeResource(ClusterMachine, "w1", {}), {
    ...applied({}),
    current: undefined,
    maintenance: undefined,
    config: undefined,
    failure: undefined,
    desired: patches({ a: "bad" }),
    status: fakeResource(ClusterMachineConfigStatus, "w1", { clusterMachineConfigSha256: "1" }),
    watch: watch(Verdict.CONFIRMED),
    candidate: { risks: [] },
    isHeld: false,
    nowMs: 30_000,
    ...facts,
  });
  return result.kind === "write" ? create(ConfigRollback.schema, result.spec) : undefined;
}

function decide(facts: Partial<RollbackFacts>): string {
  const spec = plan(facts);
  return spec?.restored?.texts.join() ?? spec?.skipReason ?? "nothing";
}

Deno.test("only the machine that has failed is rolled back, and none on a suspicion", () => {
  const other = toPatchSet(patches({ a: "fixed" }));
  const retried = fakeResource(ClusterMaintenance, "c", { patchAttempt: 1 });
  const cases: Readonly<Record<string, readonly [Partial<RollbackFacts>, string]>> = {
    "confirmed elsewhere": [{ watch: watch(Verdict.CONFIRMED, "w2") }, "nothing"],
    "suspected": [{ watch: watch(Verdict.SUSPECTED) }, "nothing"],
    "suspected elsewhere": [{ watch: watch(Verdict.SUSPECTED, "w2") }, "nothing"],
    "unrelated": [{ watch: watch(Verdict.UNRELATED) }, "nothing"],
    "in the health gate": [applied({ earlier: undefined, passed: good, pending: bad }), "good"],
    "another version": [
      { ...applied({ passed: other }), desired: patches({ a: "fixed" }) },
      "nothing",
    ],
    "edited since": [{ desired: patches({ a: "fixed" }) }, "nothing"],
    "undone, while a hold keeps it desired": [{ written: patches({ a: "good" }) }, "nothing"],
    "retried": [{ maintenance: retried }, "nothing"],
    "no record of the patches": [{ applied: undefined }, "nothing"],
  };
  for (const [name, [facts, expected]] of Object.entries(cases)) {
    strictEqual(decide(facts), expected, name);
  }
});

Deno.test("a late rollback that reboots or must wait is proposed, and holds only its own patch", () => {
  match(decide({ candidate: { risks: [], reboots: true } }), /needs a reboot/);
  match(decide(applied({ hasRebooted: true })), /needs a reboot/);
  const spec = plan({ isHeld: true, desired: patches({ a: "bad", b: "newer" }) });
  deepStrictEqual([spec?.restored, spec && heldPatches(spec)], [undefined, ["a"]]);
  const reboots = (fields: string) =>
    mayReboot(changedSettings("machine: {}", `machine: {${fields}}`), "v1.14.0", false);
  deepStrictEqual([reboots("env: {A: b}"), reboots("nodeLabels: {a: b}")], [true, false]);
});

Deno.test("a trial rollback that release 0.5.0 has stored changes no further machine", () => {
  const current = fakeResource(ConfigRollback, "w1", plan({}) ?? {});
  for (const verdict of [Verdict.SUSPECTED, Verdict.CONFIRMED, Verdict.UNRELATED]) {
    const old = fakeResource(RolloutWatch, "c", { failure: watch(verdict).spec.failures[0] });
    deepStrictEqual([decide({ watch: old }), decide({ watch: old, current })], ["nothing", "good"]);
  }
});

Deno.test("the patches before a change are kept only while the cluster is watched", () => {
  const at = (sha256: string, gate = GateState.NONE) => ({
    clusterMachineConfigSha256: sha256,
    gate,
  });
  const first = recordPatches(undefined, at("good"), good);
  const gated = recordPatches(
    first,
    { ...at("bad", GateState.PENDING), preRebootBootId: "1" },
    bad,
  );
  const passed = recordPatches(gated, at("bad"), bad, true);
  deepStrictEqual([passed.earlier, passed.hasRebooted], [good, true]);
  deepStrictEqual(recordPatches(passed, at("bad"), bad, true), passed);
  strictEqual(recordPatches(passed, at("upgraded"), bad, true).earlier, undefined);
  strictEqual(recordPatches(passed, at("bad"), bad).earlier, undefined);
});

Deno.test("a proposal of release 0.5.0 holds its patch until an edit or a retry", () => {
  const spec = { proposed: good, failed: bad, isLate: true, skipReason: "it needs a reboot" };
  const old = { current: fakeResource(ConfigRollback, "w1", spec), watch: undefined };
  const maintenance = fakeResource(ClusterMaintenance, "c", { patchAttempt: 1 });
  strictEqual(decide(old), "it needs a reboot");
  strictEqual(decide({ ...old, desired: patches({ a: "fixed" }) }), "nothing");
  strictEqual(decide({ ...old, maintenance }), "nothing");
});

Deno.test("an edit waits for a late rollback, unless that is undone, held, complete or has failed", () => {
  const current = fakeResource(ConfigRollback, "w1", plan({}) ?? {});
  const config = fakeResource(ClusterMachineConfig, "w1", {});
  const edit = (facts: Partial<RollbackFacts>) =>
    plan({ current, config, desired: patches({ a: "edited" }), ...facts });
  const waiting = edit({});
  deepStrictEqual([waiting?.restored?.texts, waiting && heldPatches(waiting)], [["good"], []]);
  const status = fakeResource(ClusterMachineConfigStatus, "w1", {
    clusterMachineConfigSha256: "2",
  });
  deepStrictEqual(
    [
      edit({ desired: patches({ a: "good" }) }),
      edit({ isHeld: true }),
      edit({ current: { ...current, spec: { ...current.spec, isComplete: true } } }),
      edit({ status, failure: fakeResource(HealthGateFailure, "w1", { configSha256: "2" }) }),
      edit({ config: fakeResource(ClusterMachineConfig, "w1", { generationError: "not valid" }) }),
    ].filter(Boolean),
    [],
  );
});

Deno.test("a late rollback begins before an edit that is not applied yet, but is not proposed or repeated", () => {
  const config = fakeResource(ClusterMachineConfig, "w1", {});
  const edit = (facts: Partial<RollbackFacts>) =>
    plan({ config, desired: patches({ a: "edited" }), ...facts });
  const first = edit({});
  deepStrictEqual([first?.restored?.texts, first && heldPatches(first)], [["good"], []]);
  const refused = { clusterMachineConfigSha256: "1", lastConfigError: "not valid" };
  deepStrictEqual(
    [
      edit({ desired: patches({ a: "good" }) }),
      edit({ isHeld: true }),
      edit({ candidate: { risks: [], reboots: true } }),
      edit({ status: fakeResource(ClusterMachineConfigStatus, "w1", refused) }),
    ].filter(Boolean),
    [],
  );
});
