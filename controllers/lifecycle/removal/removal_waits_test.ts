// SPDX-License-Identifier: AGPL-3.0-or-later

// What each step of a removal waits for, and what it may skip.

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { DataDiskSchema } from "../../../proto/gen/batuta/disruption_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { fakeFinalCheck } from "../../rollout/disruption/testing.ts";
import { type Case, decide, DRAINING, ETCD, ID, NODE, planFor } from "./testing.ts";

const AWAY = { isConnected: false, stage: undefined };
const SILENT = { stage: undefined };
const WIPED = { stage: Stage.MACHINE_STAGE_MAINTENANCE };
const WORKER = { node: NODE, check: DRAINING };
const PLANE = { ...WORKER, etcd: ETCD };
const ALONE = { etcd: { ...ETCD, peers: [] } };
const UNOBSERVED = { isObserved: false };
const LOCKED = { check: fakeFinalCheck(RolloutReason.ClusterLocked()) };
const QUEUED = { check: fakeFinalCheck(DisruptionReason.WaitingForDisruptionBudget()) };
const FORCED_STARTER = { isForced: true, starter: ID };
const WEEKS = 1e6;

/** The expectations match the action, the stored step and the message. */
const CASES: Readonly<Record<string, readonly [Case, RegExp]>> = {
  "leaves a detached machine alone": [{ removal: { isDetached: true } }, /^destroy.*keeps running/],
  "resets no machine without a status": [
    { facts: { current: undefined } },
    /^destroy.*never configured/,
  ],
  "waits for an unobserved worker": [
    { at: ["reset", 0], removal: { ...UNOBSERVED, node: NODE } },
    /^wait/,
  ],
  "waits for an unobserved etcd member": [{
    at: ["etcd", 0],
    removal: { ...UNOBSERVED, etcd: ETCD },
  }, /^wait/],
  "does not for one that serves nothing": [{ at: ["reset", 0], removal: UNOBSERVED }, /^reset/],
  "does not after a release": [{
    at: ["reset", 0],
    removal: { ...UNOBSERVED, node: NODE, isForced: true },
  }, /^reset/],
  "does not if the cluster leaves": [{
    at: ["reset", 0],
    removal: { ...UNOBSERVED, node: NODE, isClusterLeaving: true },
  }, /^reset/],
  "drains nothing in a cluster that leaves": [{
    removal: { node: NODE, isClusterLeaving: true },
    facts: AWAY,
  }, /^wait reset/],
  "deletes no Node there": [
    { at: ["node", 0], removal: { node: NODE, isClusterLeaving: true } },
    /^destroy/,
  ],
  "drains no deleted machine": [
    { removal: WORKER, facts: { ...AWAY, target: undefined } },
    /^wait node/,
  ],
  "drains no worker that was wiped by hand": [{ removal: WORKER, facts: WIPED }, /^wait node/],
  "guards the etcd member of a wiped control plane": [
    { removal: PLANE, facts: WIPED },
    /^wait drain/,
  ],
  "does not wait to drain a machine without a node": [{ facts: AWAY }, /^wait reset/],
  "names the lock that holds a dead control plane": [{
    removal: { ...PLANE, ...LOCKED },
    facts: AWAY,
  }, /^wait drain.*locked/],
  "never gives up a control plane that may be alive": [{
    at: ["drain", WEEKS],
    removal: { ...PLANE, ...QUEUED },
    facts: AWAY,
  }, /^wait drain.*not connected/],
  "never gives up a connected machine that waits for its turn": [{
    at: ["reset", WEEKS],
    removal: QUEUED,
  }, /^wait reset/],
  "promises no timeout with health checks, and says that a release skips them": [{
    at: ["reset", 0],
    removal: { hasChecks: true },
    facts: AWAY,
  }, /release \S+, which skips the cluster's health checks$/],
  "reports a running reset despite a lock": [
    { at: ["reset", 0], resetAgo: 5, removal: LOCKED },
    /being reset$/,
  ],
  "does not wait for the bootstrap on a wiped machine": [{
    at: ["etcd", 0],
    removal: { starter: ID },
    facts: WIPED,
  }, /^destroy/],
  "waits a while for the bootstrap after a release": [
    { at: ["etcd", 60], removal: FORCED_STARTER },
    /^wait etcd/,
  ],
  "then leaves that machine without a reset": [
    { at: ["etcd", 181], removal: FORCED_STARTER },
    /^destroy/,
  ],
  "lets a connected member leave without peers": [
    { at: ["etcd", 0], removal: ALONE },
    /^leaveEtcd/,
  ],
  "does not call a member that lacks the cluster's credentials": [{
    at: ["etcd", 0],
    removal: { ...ALONE, isAuthenticated: false },
  }, /^wait.*connect one, or force-remove/],
  "skips the etcd step of a released machine if no control plane is connected": [{
    at: ["etcd", 0],
    removal: { ...ALONE, isForced: true },
    facts: AWAY,
  }, /^destroy/],
  "resets a machine for the third time": [{ at: ["reset", 0], resetBoots: 3 }, /^reset/],
  "gives a new session a minute": [{ at: ["reset", 5], facts: SILENT }, /API does not answer$/],
  "reports no timeout of a reset that has just begun": [
    { at: ["reset", 5], resetAgo: 5 },
    /being reset$/,
  ],
  "reports none before the first reset": [{ at: ["reset", 900] }, /^reset.*being reset$/],
  "resets a machine without a session that has no credentials yet": [{
    at: ["reset", 0],
    removal: { isAuthenticated: false },
  }, /^reset/],
  "does not repeat a reset while the next boot is unknown": [{
    at: ["reset", 90],
    resetAgo: 90,
    resetIn: "boot-1",
    removal: { isAuthenticated: false },
  }, /^wait/],
};

for (const [name, [situation, expected]] of Object.entries(CASES)) {
  Deno.test(`planRemoval() ${name}`, () => {
    const { does, next, says } = decide(situation);
    match(`${does} ${next} ${says}`, expected);
  });
}

function written(situation: Case) {
  const plan = planFor(situation);
  ok(plan.kind === "write");
  return plan;
}

Deno.test("planRemoval() wipes data disks only on request", () => {
  const dataDisks = [create(DataDiskSchema, { path: "/dev/sdb" })];
  for (const [asked, expected] of [[dataDisks, dataDisks], [[], undefined]]) {
    const { action } = written({ at: ["reset", 0], removal: { dataDisks: asked ?? [] } });
    deepStrictEqual(action?.kind === "reset" && action.dataDisks, expected);
  }
});

Deno.test("planRemoval() continues at once after a step, and polls a guard more often than a machine", () => {
  const delayMs = (situation: Case) => written(situation).retryAfterMs ?? 0;
  strictEqual(delayMs({ at: ["etcd", 0], removal: { etcd: ETCD } }), 0);
  ok(delayMs({ at: ["reset", 0] }) > 0);
  ok(delayMs({ at: ["drain", 0], removal: WORKER }) < delayMs({ at: ["reset", 0], facts: AWAY }));
});

Deno.test("planRemoval() forgets an ignored reset, so that the node is drained again", () => {
  const { spec } = written({ at: ["reset", 90], resetAgo: 90, removal: { node: NODE } });
  deepStrictEqual([spec.removal?.resetInBoot, spec.removal?.resetAt], ["boot-2", undefined]);
});
