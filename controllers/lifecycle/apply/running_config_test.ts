// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, ok, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { fakeTarget } from "../../safety/etcd/testing.ts";
import { planClusterMachineConfigStatus } from "./cluster_machine_config_status.ts";
import { readConfigOfNewMember } from "./running_config.ts";

function named(hostname: string): string {
  return `version: v1alpha1\nmachine: {type: worker, network: {hostname: ${hostname}}}\n`;
}

function read(running: string, facts: Partial<Parameters<typeof readConfigOfNewMember>[1]> = {}) {
  const data = new TextEncoder().encode(named("wanted"));
  return readConfigOfNewMember({ readConfiguration: () => Promise.resolve(named(running)) }, {
    config: fakeResource(ClusterMachineConfig, "m", { data }),
    current: undefined,
    target: fakeTarget("m"),
    stage: Stage.MACHINE_STAGE_RUNNING,
    isAuthenticated: true,
    ...facts,
  }, new AbortController().signal);
}

Deno.test("only a new member that runs another configuration of its cluster is taken over", async () => {
  match((await read("store-1"))?.redacted ?? "", /hostname: store-1/);
  strictEqual(await read("wanted"), undefined);
  const others = [
    { isAuthenticated: false },
    { stage: Stage.MACHINE_STAGE_MAINTENANCE },
    { current: fakeResource(ClusterMachineConfigStatus, "m", { applyingSha256: "sent" }) },
  ];
  for (const facts of others) strictEqual(await read("store-1", facts), undefined);
});

Deno.test("a machine that runs its first configuration unrecorded is not let go without a wipe", async () => {
  const removal = { isForced: false };
  const configOfNewMember = await read("wanted", { removal });
  const facts = { configOfNewMember, removal } as Parameters<
    typeof planClusterMachineConfigStatus
  >[1];
  const plan = planClusterMachineConfigStatus(fakeResource(ClusterMachine, "m", {}), facts);
  ok(plan.kind === "write" && plan.spec.clusterMachineConfigSha256);
  for (const other of [{ isForced: true }, { ...removal, isDetached: true }]) {
    strictEqual(await read("store-1", { removal: other }), undefined);
  }
});
