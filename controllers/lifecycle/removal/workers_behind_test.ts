// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { ClusterEndpoint } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
} from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { createWorld, type World } from "../../rollout/disruption/testing_world.ts";
import { type Case, decide, ETCD } from "./testing.ts";
import { findWorkersBehind } from "./workers_behind.ts";

const NOW_MS = Date.parse("2026-01-01T12:00:00Z");

function runs({ put }: World, id: string, ...addresses: string[]): void {
  const entries = addresses.map((ip) =>
    `      - ip: ${ip}\n        aliases:\n          - control-plane.batuta.internal\n`
  );
  const redactedCurrentMachineConfig = `machine:\n  network:\n    extraHostEntries:\n${
    entries.join("")
  }`;
  put(ClusterMachineConfigStatus, id, { redactedCurrentMachineConfig });
}

Deno.test("a leaving control plane waits only for workers that have its address and can change", async () => {
  const behind = async (change: (world: World) => unknown) => {
    const world = createWorld();
    const byMachine = { a: "192.0.2.1", b: "192.0.2.2" };
    world.put(ClusterEndpoint, "c", { ownAddresses: { byMachine } });
    runs(world, "w", "192.0.2.1", "192.0.2.2");
    runs(world, "x", "192.0.2.2", "fdae:41e4:649b:9303::1");
    for (const id of "wx") {
      world.edit(ClusterMachineStatus, id, { labels: { [LABEL_CONNECTED]: "" } });
    }
    change(world);
    const leaving = { id: "a", labels: { [LABEL_CLUSTER]: "c" } };
    return (await findWorkersBehind(leaving, world.reader, NOW_MS))?.machines;
  };
  deepStrictEqual(await behind(() => {}), ["w"]);
  const windows = [{ cron: "0 3 * * *", duration: "1h" }];
  deepStrictEqual(await behind(({ put }) => put(ClusterMaintenance, "c", { windows })), ["w"]);
  const ends: ((world: World) => unknown)[] = [
    (world) => runs(world, "w", "192.0.2.2"),
    ({ put }) => put(ClusterMachineStatus, "w", {}),
    ({ put }) => put(MachineSetNode, "w", {}, { [ANNOTATION_MACHINE_LOCKED]: "" }),
    ({ put }) => put(ClusterMaintenance, "c", { pause: {} }),
    ({ put }) => put(ClusterMachineConfigStatus, "w", { drift: {} }),
  ];
  for (const end of ends) strictEqual(await behind(end), undefined, String(end));
});

Deno.test("the wait for workers precedes the point of no return, and ends without progress", () => {
  const does = (seconds: number, progressAgo: number, more: Case = {}) => {
    const workersBehind = { machines: ["w"], progressMs: NOW_MS - progressAgo * 1_000 };
    const removal = { etcd: ETCD, workersBehind, ...more.removal };
    return decide({ at: ["etcd", seconds], isCancelable: true, ...more, removal }).does;
  };
  deepStrictEqual([does(1, 9_999), does(600, 30)], ["wait", "wait"]);
  deepStrictEqual([does(121, 9_999), does(901, 30)], ["dry run", "dry run"]);
  strictEqual(does(1, 0, { removal: { isForced: true } }), "dry run");
  strictEqual(does(1, 0, { facts: { isConnected: false } }), "dry run");
});
