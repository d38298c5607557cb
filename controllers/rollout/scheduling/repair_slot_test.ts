// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { fakeEtcd } from "../../safety/etcd/testing.ts";
import {
  createRunningMachine,
  HEALTHY_KUBERNETES,
  HEALTHY_TALOS,
} from "../../safety/evidence/testing.ts";
import { machineSetSlotsController } from "../scheduler.ts";

const labels = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s", [LABEL_CONNECTED]: "" };

/** The slots after a machine has requested one, while "a" is repaired and runs "boot-1". */
async function slotsAfter(
  rebootedIn: string,
  machine: string,
  slotRequest: SlotRequest,
): Promise<string[]> {
  await using harness = startHarness(machineSetSlotsController({
    talos: { ...HEALTHY_TALOS, ...fakeEtcd("a") },
    kubernetes: HEALTHY_KUBERNETES,
    clock: systemClock,
  }));
  for (const id of "ab") {
    await createRunningMachine(harness, id);
    await harness.create(ClusterMachine, id, {}, { labels });
    await harness.create(ClusterMachineStatus, id, {}, { labels });
  }
  await harness.create(ClusterRepairStatus, "c", { cases: [{ machine: "a", step: "queued" }] });
  const updateStrategyConfig = { rolling: { maxParallelism: 1 } };
  await harness.create(MachineSet, "s", { updateStrategyConfig }, { labels });
  await harness.eventually(
    MachineSetSlots,
    "s",
    ({ spec }) => deepStrictEqual(spec.slots.length, 1),
  );
  await harness.update(ClusterRepairStatus, "c", {
    cases: [{ machine: "a", step: "rebooted", boot: rebootedIn }],
  });
  await harness.create(ClusterMachineConfigStatus, machine, { slotRequest }, { labels });
  await harness.settled();
  const { slots = [] } = (await harness.find(MachineSetSlots, "s"))?.spec ?? {};
  return slots.map(({ machine, purpose }) => `${machine} ${purpose || "configuration"}`);
}

Deno.test("after its reboot, a repair gives its slot to a change for a broken machine", async () => {
  deepStrictEqual(await slotsAfter("boot-0", "a", SlotRequest.UNHEALTHY), ["a configuration"]);
  deepStrictEqual(await slotsAfter("boot-0", "b", SlotRequest.UNHEALTHY), ["b configuration"]);
});

Deno.test("a repair keeps its slot until the machine goes down, and against healthy machines", async () => {
  deepStrictEqual(await slotsAfter("boot-1", "a", SlotRequest.UNHEALTHY), ["a repair"]);
  deepStrictEqual(await slotsAfter("boot-0", "b", SlotRequest.HEALTHY), ["a repair"]);
});
