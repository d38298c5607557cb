// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { listeningFrom } from "../../../lib/base/testing_clock.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { type KubernetesPod, PROBE_LABELS } from "../../../adapters/kubernetes/objects.ts";
import { GateState, TrialStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  AppliedPatches,
  ConfigRollback,
  heldPatches,
  listRollbacks,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { recordPatches } from "./applied_patches.ts";
import { planRollback, type RollbackFacts } from "./rollback_plan.ts";
import { findHeldChange } from "../../safety/config_risk/rollback_hold.ts";

const patches = (texts: Record<string, string>) =>
  fakeResource(ClusterMachineConfigPatch, "w1", {
    patchIds: Object.keys(texts),
    patches: Object.values(texts),
  });
const [GOOD, BAD] = [patches({ a: "good" }), patches({ a: "bad" })];
const [good, bad] = [toPatchSet(GOOD), toPatchSet(BAD)];
const FAILURE = {
  configSha256: "bad",
  evidence: Evidence.PROBE,
  since: { seconds: 10n },
  detected: { seconds: 20n },
};
const ROLLBACK = fakeResource(ConfigRollback, "w1", {
  failure: FAILURE,
  failed: bad,
  restored: good,
});
const CONFIG = fakeResource(ClusterMachineConfig, "w1", {});

function statusWith(fields: object) {
  return fakeResource(ClusterMachineConfigStatus, "w1", {
    clusterMachineConfigSha256: "bad",
    gate: GateState.PENDING,
    ...fields,
  });
}

function plan(facts: Partial<RollbackFacts>) {
  const result = planRollback(fakeResource(ClusterMachine, "w1", {}), {
    current: undefined,
    maintenance: undefined,
    applied: fakeResource(AppliedPatches, "w1", {
      configSha256: "bad",
      pending: bad,
      passed: good,
    }),
    desired: BAD,
    config: CONFIG,
    status: statusWith({}),
    failure: fakeResource(HealthGateFailure, "w1", FAILURE),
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

Deno.test("only a proven failure of the desired patches is rolled back", () => {
  const failing = (fields: object) => ({
    failure: fakeResource(HealthGateFailure, "w1", { ...FAILURE, ...fields }),
  });
  strictEqual(decide({}), "good");
  strictEqual(decide(failing({ evidence: Evidence.TIMEOUT })), "nothing");
  strictEqual(decide(failing({ configSha256: "earlier" })), "nothing");
  strictEqual(decide({ status: statusWith({ gate: GateState.NONE }) }), "nothing");
  strictEqual(decide({ desired: patches({ a: "fixed" }) }), "nothing");
  strictEqual(decide({ applied: undefined }), "nothing");
  match(decide({ isHeld: true }), /paused or locked/);
  match(decide({ listening: listeningFrom(25_000) }), /just started/);
});

Deno.test("upgrades, rotations and risks are not rolled back", () => {
  const applied = fakeResource(AppliedPatches, "w1", {
    configSha256: "bad",
    pending: bad,
    passed: bad,
  });
  strictEqual(decide({ applied }), "no patch has changed");
  const risk = { reason: RolloutReason.MachineLocked(), advice: "", isCertain: false, change: "" };
  match(decide({ candidate: { risks: [risk] } }), /has a risk/);
  match(decide({ candidate: { error: "a secret is missing" } }), /no longer valid/);
});

Deno.test("a change that try mode has undone is held in the same way", () => {
  const status = statusWith({
    clusterMachineConfigSha256: "good",
    applyingSha256: "bad",
    lastConfigError: "unreachable",
    clusterMachineConfigVersion: String(CONFIG.metadata.version),
    trial: { step: TrialStep.UNDONE, since: BAD.metadata.updated },
  });
  const applied = fakeResource(AppliedPatches, "w1", { configSha256: "good", passed: good });
  strictEqual(plan({ status, applied, failure: undefined })?.failure?.detail, "unreachable");
});

Deno.test("a rollback lasts until its patch is edited or retried", () => {
  const healed = { current: ROLLBACK, failure: undefined };
  const [unrelated, fixed] = [patches({ a: "bad", b: "label" }), patches({ a: "fixed" })];
  strictEqual(decide({ ...healed, desired: unrelated }), "good");
  strictEqual(decide({ ...healed, applied: undefined }), "good");
  strictEqual(decide({ ...healed, desired: fixed }), "nothing");
  const maintenance = fakeResource(ClusterMaintenance, "prod", { patchAttempt: 1 });
  strictEqual(decide({ ...healed, maintenance }), "nothing");
});

Deno.test("the pods that were created under the failed configuration are named", () => {
  const pods = [9, 10, 24, 26].map((seconds) =>
    ({
      namespace: "shop",
      name: `p${seconds}`,
      createdMs: seconds * 1000,
      phase: "Running",
    }) as KubernetesPod
  );
  pods.push({ ...pods[1], namespace: "kube-system", labels: PROBE_LABELS } as KubernetesPod);
  const status = statusWith({
    clusterMachineConfigSha256: "good",
    gate: GateState.NONE,
    lastChange: { time: { seconds: 25n } },
  });
  const spec = plan({ current: ROLLBACK, status, pods });
  deepStrictEqual([spec?.isComplete, spec?.pods], [true, ["shop/p10", "shop/p24"]]);
});

Deno.test("only the machines that would get the failed patch are held", () => {
  const hold = (id: string, desired: typeof BAD, passed?: typeof good) =>
    findHeldChange(
      { id, labels: {} },
      fakeResource(ClusterMachineConfig, id, {
        origin: { heldPatches: id === "regenerated" ? ["a"] : [] },
      }),
      {
        rollbacks: [ROLLBACK],
        desired,
        holds: {},
        status: undefined,
        applied: passed && fakeResource(AppliedPatches, id, { passed }),
      },
    );
  ok(hold("w2", BAD, good));
  ok(hold("new", BAD));
  strictEqual(hold("regenerated", BAD), undefined);
  strictEqual(hold("w1", BAD, good), undefined);
  strictEqual(hold("w2", patches({ a: "bad", b: "fix" }), bad), undefined);
  strictEqual(hold("control-plane", patches({ b: "label" })), undefined);
});

Deno.test("patches count as passed only after their health gate", () => {
  const at = (sha256: string, gate: GateState) => ({ clusterMachineConfigSha256: sha256, gate });
  const first = recordPatches(undefined, at("good", GateState.NONE), good);
  deepStrictEqual(recordPatches(first, at("good", GateState.PENDING), undefined), first);
  const gated = recordPatches(first, at("bad", GateState.PENDING), bad);
  deepStrictEqual([gated.pending, gated.passed], [bad, good]);
  deepStrictEqual(recordPatches(gated, at("bad", GateState.PENDING), bad), gated);
  deepStrictEqual(recordPatches(gated, at("bad", GateState.NONE), undefined).passed, bad);
  strictEqual(recordPatches(gated, at("unknown", GateState.NONE), undefined).passed, undefined);
});

Deno.test("a second rollback on a machine keeps the first, and each ends with its own patch", () => {
  const first = { ...ROLLBACK.spec, isComplete: true, admitsOtherChanges: true };
  const desired = patches({ a: "good", b: "bad" });
  const failing = {
    current: { ...ROLLBACK, spec: first },
    written: patches({ a: "bad", b: "bad" }),
    desired,
    applied: fakeResource(AppliedPatches, "w1", {
      configSha256: "bad",
      pending: toPatchSet(desired),
      passed: good,
    }),
  };
  const held = (facts: Partial<RollbackFacts>) => listRollbacks(plan(facts)).flatMap(heldPatches);
  deepStrictEqual(held({ ...failing, isHeld: true }), ["a"]);
  deepStrictEqual(held(failing), ["a", "b"]);
  const current = fakeResource(ConfigRollback, "w1", plan(failing) ?? {});
  deepStrictEqual(held({ current, written: patches({ a: "bad", b: "fixed" }) }), ["a"]);
  deepStrictEqual(held({ current, written: patches({ a: "fixed", b: "bad" }) }), ["b"]);
});
