// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { type Content, putResource } from "../../../lib/cosi/typed.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { viewOf } from "./blockers.ts";
import { at } from "./testing.ts";
import { estimateSecondsLeft } from "./time_left.ts";

const IDS = Array.from({ length: 100 }, (_, number) => `w${number}`);

/** A rolling set of 100 workers. */
async function start() {
  const state = createState({ store: openMemoryStore() }, []);
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s", [LABEL_CONNECTED]: "" };
  const put = <T extends ResourceType>(type: T, ids: readonly string[], spec: Content<T>["spec"]) =>
    Promise.all(ids.map((id) => putResource(state, type, { id, labels, spec })));
  await put(MachineSet, ["s"], { updateStrategy: 1 });
  await put(ClusterMachineStatus, IDS, { configUpToDate: true });
  const cluster = fakeResource(Cluster, "c", { talosVersion: "2" });
  return {
    put,
    minutes: () => estimateSecondsLeft({ state, cluster, view: viewOf(state, "c"), nowMs: 0 }) / 60,
    [Symbol.asyncDispose]: () => state.close(),
  };
}

Deno.test("the time left of a label follows from the turns or the waves that remain", async () => {
  await using site = await start();
  const { put, minutes } = site;
  strictEqual(minutes(), 0);
  const configOf = (team: string) => `version: v1alpha1\nmachine: {nodeLabels: {team: ${team}}}`;
  await put(ClusterMachineStatus, IDS, {});
  await put(ClusterMachineConfig, IDS, { data: new TextEncoder().encode(configOf("b")) });
  await put(ClusterMachineConfigStatus, IDS, {
    clusterMachineConfigSha256: "a",
    redactedCurrentMachineConfig: configOf("a"),
  });
  const inWaves = minutes();
  const updateStrategyConfig = { rolling: { maxParallelism: 1 } };
  await put(MachineSet, ["s"], { updateStrategy: 1, updateStrategyConfig });
  deepStrictEqual([inWaves, minutes()], [0, 13]);
});

Deno.test("the time left of an upgrade follows the measured turns, and ends with a stop", async () => {
  await using site = await start();
  const { put, minutes } = site;
  await put(MachineUpgrade, IDS.slice(0, 10), { standing: UpgradeState.DUE });
  strictEqual(minutes(), 25);
  // The third turn includes a pause.
  const changed = [0, 60, 120, 9_000].map((seconds, number) => (
    { purpose: "upgrade", number: BigInt(number + 1), since: at(seconds) }
  ));
  await put(MachineSetSlots, ["s"], { changed });
  strictEqual(minutes(), 10);
  const { code: reasonCode, message: reason } = RolloutReason.RolloutStopped("w1 is unhealthy");
  await put(MachineSetSlots, ["s"], { changed, reason, reasonCode });
  strictEqual(minutes(), 0);
});
