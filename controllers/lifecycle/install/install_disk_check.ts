// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Holds a member's installation until its disk is chosen and may be overwritten, and checks both
 * again on the machine's present disks right before the call.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { group, one, quiet, type ReaderOf, readInputs, unread } from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import {
  DISK_CHOICE_INPUTS,
  resolveInstallDisk,
} from "../../config/install/install_disk_choice.ts";
import { readInstallableDisks } from "../../config/install/present_disks.ts";
import { installDiskRisks, OVERWRITE_POLICY } from "../../safety/risk/install_disk.ts";
import { ACCEPTANCE, findRiskHold } from "../../safety/risk_decision.ts";
import type { LiveStatus } from "../../shared/live_status.ts";

const INPUTS = {
  chosen: quiet(group(DISK_CHOICE_INPUTS)),
  inventory: quiet(one(MachineStatus)),
  status: one(MachineInstallDiskStatus),
  policy: OVERWRITE_POLICY,
  acceptance: ACCEPTANCE,
};

/** The types that both checks read. */
export const INSTALL_DISK_SOURCES = unread(group(INPUTS));

/** Why a machine in maintenance mode must not be installed yet, according to the state. */
export async function findDiskHold(
  machine: Resource<typeof ClusterMachine>,
  live: Pick<LiveStatus, "stage"> | undefined,
  reader: ReaderOf<typeof INPUTS>,
): Promise<Reason | undefined> {
  if (live?.stage !== Stage.MACHINE_STAGE_MAINTENANCE) return undefined;
  const { status, policy, acceptance } = await readInputs(INPUTS, machine, reader);
  if (status === undefined) return undefined;
  const { disk, disks, message, choice, disksWhenFree } = status.spec;
  if (disksWhenFree.length > 0) {
    return ClusterReason.WaitingForDependency("the machine's install disk");
  }
  if (!(LABEL_CLUSTER in status.metadata.labels) || disks.length === 0) return undefined;
  if (disk === "") return ConfigReason.NoInstallDisk(message);
  return findRiskHold(installDiskRisks(machine.metadata.id, choice, policy), acceptance);
}

/**
 * Returns the paths of the acknowledged RAID arrays that still use the disk.
 *
 * @throws CodedError `unavailable` unless the path is that of the chosen disk, and no risk holds it.
 */
export type DiskCheck = (
  target: TalosTarget,
  path: string,
  signal: AbortSignal,
) => Promise<readonly string[]>;

/** Creates the check that precedes every call that installs a member. */
export function createDiskCheck(
  talos: Pick<TalosApi, "readDisks">,
  machine: Resource<typeof ClusterMachine>,
  reader: ReaderOf<typeof INPUTS>,
): DiskCheck {
  return async (target, path, signal) => {
    const devices = await readInstallableDisks(talos, target, signal);
    if (devices === undefined) return [];
    const { chosen, inventory, policy, acceptance } = await readInputs(INPUTS, machine, reader);
    const { disk, message, choice, remainingArrays = [] } = resolveInstallDisk(
      devices,
      inventory?.spec.talosVersion ?? "",
      chosen,
    );
    const problem = disk !== path
      ? message || `the install disk is "${disk}" now`
      : choice === undefined
      ? "the machine's config patches are not collected yet"
      : findRiskHold(installDiskRisks(machine.metadata.id, choice, policy), acceptance)?.message;
    if (problem === undefined) return remainingArrays.map(({ path }) => path);
    throw new CodedError("unavailable", `Cannot install on "${path}": ${problem}`);
  };
}

/** Checks the install disk, and destroys its arrays. Each call follows a check of its own. */
export async function prepareDisk(
  check: () => ReturnType<DiskCheck>,
  destroyArray: (path: string) => Promise<void>,
): Promise<void> {
  // Talos may list an array for a moment after it is destroyed.
  const destroyed = new Set<string>();
  while (true) {
    const array = (await check()).find((path) => !destroyed.has(path));
    if (array === undefined) return;
    await destroyArray(array);
    destroyed.add(array);
  }
}
