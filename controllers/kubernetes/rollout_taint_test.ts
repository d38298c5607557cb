// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import { readPlacementNode } from "../../adapters/kubernetes/placement_objects.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { SlotRequest } from "../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { SlotWait } from "../../proto/gen/batuta/rollout_pb.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterDrainStatus, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../proto/gen/batuta/upgrade_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ANNOTATION_CLUSTER_LOCKED, ANNOTATION_MACHINE_LOCKED } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { rolloutTaintReconciler } from "./rollout_taint.ts";
import { startDueCluster } from "./testing_rollout.ts";
import { NodeDrain_State as DrainState } from "../../proto/gen/batuta/drain_pb.ts";
import { ClusterSurvey } from "../../resources/risk/cluster_survey.ts";

const TAINT = { key: "batuta.altlinux.org/awaiting-drain", effect: "PreferNoSchedule" };
const FOREIGN = { key: "gpu", effect: "NoSchedule" };

/** Every pass is that of a newly started server. */
async function startNodes(names: readonly string[], refusing = "") {
  const cluster = await startDueCluster(names);
  const nodes = new Map<string, readonly Tree[]>(names.map((name) => [name, [FOREIGN]]));
  const writes: string[] = [];
  let nowMs = Date.now();
  const restart = () =>
    rolloutTaintReconciler(cluster.state, {
      clock: { nowMs: () => nowMs },
      watches: {
        look: () => ({
          pods: [],
          nodes: [...nodes].map(([name, taints]) => ({
            name,
            version: "",
            isReady: true,
            silentSinceMs: undefined,
            skipsAudit: false,
            hasRolloutTaint: taints.some(({ key }) => key === TAINT.key),
          })),
        }),
      },
      kubernetes: {
        readNodeMetadata: (_target, name) =>
          Promise.resolve({
            name,
            resourceVersion: "1",
            labels: {},
            taints: nodes.get(name) ?? [],
          }),
        patchNodeMetadata: (_target, { name, taints }) => {
          if (name === refusing) return Promise.reject(new CodedError("conflict", "modified"));
          writes.push(name);
          return Promise.resolve(void nodes.set(name, taints));
        },
      },
    });
  const pass = async (reconciler = restart(), afterMs = 0) => {
    nowMs += afterMs;
    await reconciler.reconcile("c", new AbortController().signal, () => {});
    return [...nodes].filter(([, taints]) => taints.length > 1).map(([name]) => name).join("");
  };
  return { ...cluster, nodes, writes, restart, pass };
}

Deno.test("a Node has the taint until its drain begins, beside its other taints", async () => {
  const { put, pass, nodes, writes } = await startNodes([..."abc"]);
  strictEqual(await pass(), "abc");
  deepStrictEqual(nodes.get("a"), [FOREIGN, TAINT]);
  await put(MachineDisruption, "a", { purpose: Purpose.UPGRADE, step: Step.DRAIN });
  await put(MachineUpgrade, "b", { standing: UpgradeState.CURRENT });
  strictEqual(await pass(), "c");
  strictEqual(await pass(), "c");
  deepStrictEqual([nodes.get("a"), writes.join("")], [[FOREIGN], "abcab"]);
});

Deno.test("no taint outlasts a pause, a lock, a stop or a failure, also after a restart", async () => {
  type Put = Awaited<ReturnType<typeof startNodes>>["put"];
  const stopping = (wait: SlotWait) => (put: Put) => put(MachineSetSlots, "w", { wait });
  const ends: [(put: Put) => Promise<unknown>, string, number?][] = [
    [(put) => put(ClusterMaintenance, "c", { pause: {} }), ""],
    [(put) => put(Cluster, "c", {}, { [ANNOTATION_CLUSTER_LOCKED]: "" }), ""],
    [(put) => put(Cluster, "c", {}, { [SETTINGS.drain.key]: "none" }), ""],
    [(put) => put(MachineUpgrade, "a", { standing: UpgradeState.FAILED }), ""],
    [(put) => put(MachineSetNode, "a", {}, { [ANNOTATION_MACHINE_LOCKED]: "" }), "b"],
    [(put) => put(ClusterSurvey, "c", { presets: ["rook-ceph"] }), ""],
    [
      (put) =>
        put(ClusterDrainStatus, "c", {
          drains: [{ state: DrainState.STOPPED }],
          avoidedNodes: ["b"],
        }),
      "b",
    ],
    [stopping(SlotWait.STOPPED), ""],
    [stopping(SlotWait.BLOCKED), ""],
    [stopping(SlotWait.TURN), "ab", 3_600_000],
    [stopping(SlotWait.RECOVERY), "ab"],
    [stopping(SlotWait.RECOVERY), "", 3_600_000],
  ];
  for (const [at, [end, left, afterMs]] of ends.entries()) {
    const { put, pass, restart } = await startNodes([..."ab"]);
    strictEqual(await pass(), "ab");
    await end(put);
    strictEqual(await pass(restart(), afterMs), left, `case ${at}`);
  }
});

Deno.test("only a change or a request that will drain the node taints it", async () => {
  const { put, pass } = await startNodes([..."abcd"]);
  for (const id of "abcd") await put(MachineUpgrade, id, { standing: UpgradeState.CURRENT });
  const config = (fields: string) => `version: v1alpha1\nmachine: {type: worker, ${fields}}\n`;
  const changes = { a: "udev: {rules: [x]}", b: "nodeLabels: {x: y}" };
  for (const [id, fields] of Object.entries(changes)) {
    await put(ClusterMachineConfig, id, { data: new TextEncoder().encode(config(fields)) });
    await put(ClusterMachineConfigStatus, id, {
      slotRequest: SlotRequest.HEALTHY,
      redactedCurrentMachineConfig: config(""),
    });
  }
  await put(MachineDisruption, "c", { purpose: Purpose.REBOOT });
  await put(MachineDisruption, "d", { purpose: Purpose.CANARY });
  strictEqual(await pass(), "ac");
  await put(Cluster, "c", {}, { [SETTINGS.drain.key]: "basic" });
  strictEqual(await pass(), "c");
});

Deno.test("a large cluster is tainted at a limited rate, past a Node that refuses", async () => {
  const names = Array.from({ length: 50 }, (_, at) => String(100 + at));
  const { pass, restart, writes } = await startNodes(names, "125");
  const reconciler = restart();
  for (const afterMs of [0, 500, 500]) await pass(reconciler, afterMs);
  strictEqual(writes.length, 20);
  for (let round = 0; round < 4; round++) await pass(reconciler, 2_000);
  deepStrictEqual(writes, names.filter((name) => name !== "125"));
});

Deno.test("the health gate and the placement check do not see the taint", () => {
  const node = readPlacementNode({ metadata: { name: "a" }, spec: { taints: [TAINT, FOREIGN] } });
  ok(node);
  deepStrictEqual(node.taints.map(({ key }) => key), ["gpu"]);
});
