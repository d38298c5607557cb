// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the selected install disk of each machine, and why other disks cannot be used. The status
 * has a cluster label while a member waits for its installation.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  MachineInstallation,
  MachineInstallDiskStatus,
} from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { canDestroyArrays } from "./raid_arrays.ts";
import { checkDisks } from "./usable_disks.ts";
import {
  DISK_CHOICE_INPUTS,
  findDiskRoles,
  oldSystemDiskIdOf,
  resolveInstallDisk,
} from "./install_disk_choice.ts";
import { ALLOCATION_INPUTS, hasPendingAllocation } from "./pending_allocations.ts";
import { chosenBy } from "./install_disk_selection.ts";
import { wasConfigured } from "./installation_plan.ts";
import { type FactsOf, one, quiet } from "../../../lib/cosi/inputs.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";

const INPUTS = {
  ...DISK_CHOICE_INPUTS,
  installation: one(MachineInstallation),
  applied: quiet(one(ClusterMachineConfigStatus)),
  ...ALLOCATION_INPUTS,
};

const ALLOCATION_POLL_MS = 1_000;

export function machineInstallDiskStatusController(): Controller {
  return defineController({
    name: "config.MachineInstallDiskStatusController",
    primary: MachineStatus,
    inputs: INPUTS,
    output: MachineInstallDiskStatus,
    async gather({ metadata, spec }, reader, { inputs: { node, current } }) {
      const planned = node ? [] : current?.spec.disksWhenFree ?? [];
      const hasOtherDisks = planned.length > 0 &&
        !isDeepStrictEqual(planned, spec.hardware?.blockdevices);
      // A plan has read the stored disks, and a set may be about to take the machine for it.
      return { mayBeTaken: hasOtherDisks && await hasPendingAllocation(metadata.id, reader) };
    },
    plan: planMachineInstallDiskStatus,
  });
}

/** Selects the install disk. */
export function planMachineInstallDiskStatus(
  machine: Resource<typeof MachineStatus>,
  facts: FactsOf<typeof INPUTS> & { readonly mayBeTaken?: boolean },
): Plan<typeof MachineInstallDiskStatus> {
  const { node, patches, current, installation, applied, mayBeTaken } = facts;
  const devices = machine.spec.hardware?.blockdevices ?? [];
  const { talosVersion } = machine.spec;
  const checked = checkDisks(devices, { destroysArrays: canDestroyArrays(talosVersion) });
  const { dataDiskIds = [], systemDiskId = "" } = findDiskRoles(checked) ?? current?.spec ?? {};
  const disks = checked.map(({ devPath, skipReason, members }) => ({
    devPath,
    selectable: skipReason === "",
    skipReason,
    members: [...members],
  }));
  const hasSystem = devices.some(({ systemDisk }) => systemDisk);
  // The path is part of the configuration, which must not change when no system disk is reported.
  const isKept = !hasSystem && current !== undefined && current.spec.disk !== "" &&
    patches !== undefined && wasConfigured(applied) &&
    (Boolean(installation?.spec.systemDisk) || !machine.spec.maintenance);
  const { disk, message, choice } = isKept
    ? current.spec
    : resolveInstallDisk(devices, talosVersion, facts);
  const isInstalled = hasSystem || isKept && Boolean(installation?.spec.systemDisk);
  const cluster = isInstalled ? undefined : patches?.metadata.labels[LABEL_CLUSTER];
  const selection = JSON.stringify([chosenBy(facts), disks]);
  const disksWhenFree = node || mayBeTaken ? current?.spec.disksWhenFree ?? [] : devices;
  return {
    kind: "write",
    ...mayBeTaken && { retryAfterMs: ALLOCATION_POLL_MS },
    labels: cluster === undefined ? {} : { [LABEL_CLUSTER]: cluster },
    spec: {
      disk,
      message,
      choice,
      dataDiskIds,
      systemDiskId: systemDiskId || oldSystemDiskIdOf(checked),
      disksWhenFree: hasSystem || patches ? [] : disksWhenFree,
      disks,
      selectionHash: createHash("sha256").update(selection).digest("hex"),
    },
  };
}
