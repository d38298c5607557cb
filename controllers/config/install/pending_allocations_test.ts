// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { DiskContent_Kind as Kind } from "../../../proto/gen/batuta/disk_pb.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_REPLACE } from "../../../resources/labels.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { machineInstallDiskStatusController } from "./machine_install_disk_status.ts";

/** The disk that "/dev/sda" selects, if a boot swaps two paths between the plan and the allocation. */
async function selectAfterBoot(
  allocation: { wanted: number; isSettling?: boolean },
  successor = "",
): Promise<string | undefined> {
  await using harness = startHarness(machineInstallDiskStatusController());
  const boot = async (...serials: string[]): Promise<void> => {
    const blockdevices = serials.map((serial, at) => ({
      devPath: `/dev/sd${"ab"[at]}`,
      serial,
      size: 10n ** 11n,
      content: { kind: Kind.EMPTY },
    }));
    await harness.update(MachineStatus, "m", { hardware: { blockdevices } });
    await harness.settled();
  };
  await harness.create(MachineStatus, "m", {});
  await boot("planned", "other");
  await harness.create(MachineSet, "set", { machineAllocation: { name: "pool", machineCount: 1 } });
  await harness.create(MachineSetAllocation, "set", allocation);
  await harness.create(MachineSetNode, "old", {}, {
    annotations: { [ANNOTATION_REPLACE]: successor },
  });
  await boot("other", "planned");
  await harness.create(MachineSetNode, "m", {});
  const patches = ["machine: {install: {disk: /dev/sda}}"];
  await harness.create(ClusterMachineConfigPatch, "m", { patches });
  await harness.settled();
  return (await harness.find(MachineInstallDiskStatus, "m"))?.spec.choice?.disk?.serial;
}

Deno.test("a path names the disk of the plan until the set has taken its machine", async () => {
  strictEqual(await selectAfterBoot({ wanted: 0 }), "planned");
  strictEqual(await selectAfterBoot({ wanted: 1, isSettling: true }), "planned");
  strictEqual(await selectAfterBoot({ wanted: 1 }, "m"), "planned");
});

Deno.test("a set that has found no machine keeps no old paths", async () => {
  strictEqual(await selectAfterBoot({ wanted: 1 }), "other");
});
