// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Wipes disks of a machine that is not in a cluster.
 *
 * Each disk must be named. Otherwise a `wipe` that is repeated after the machine has left its
 * cluster would erase the data disks that the first call kept.
 *
 * @module
 */

import { sh } from "../../../lib/base/shell.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import type { Disk } from "../../../proto/gen/talos/storage_pb.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import {
  isTaskActive,
  MaintenanceTask,
  MaintenanceTaskStatus,
} from "../../../resources/machine/maintenance_task.ts";
import { isMember } from "../../join/registered_machine.ts";
import { clearMachine, type Operation, refusal } from "./operation.ts";
import { deviceOf } from "./destructive_calls.ts";
import { describeDisk, identifyDisks } from "../../../resources/machine/disks.ts";

type IdentifiedDisk = Disk & { readonly id: string; readonly path: string };

async function listDisks({ machines, id }: Operation): Promise<IdentifiedDisk[]> {
  const disks = await machines.listDisks(id);
  const found = identifyDisks(disks.map((disk) => ({ ...disk, devPath: disk.deviceName })));
  return disks.map((disk, at) => ({
    ...disk,
    id: found[at]?.id ?? "",
    path: `/dev/${deviceOf(disk)}`,
  }));
}

/** Wipes the named disks, which are looked up in the machine's current disk list. */
export async function wipeDisks(
  operation: Operation,
  words: readonly string[],
  withZeroes: boolean,
): Promise<string[]> {
  const { authorizer, machines, call, id, dryRun } = operation;
  const principal = authorizer.principalOf(call);
  authorizer.require(principal, "Operator");
  const check = () => clearMachine(operation, "wipeDisk", { free: whyInUse(operation) });
  check();
  const chosen = choose(operation, await listDisks(operation), words);
  operation.checkReviewed?.(chosen.map(({ id }) => id));
  const reported = identifyDisks(
    peekResource(operation.state, MachineStatus, id)?.spec.hardware?.blockdevices ?? [],
  );
  if (withZeroes && chosen.some(({ systemDisk }) => systemDisk)) {
    throw refusal(
      operation,
      "Talos cannot overwrite its system disk; wipe that without --zeroes first, and repeat this " +
        "when the machine has booted from media or the network",
    );
  }
  if (!dryRun) {
    const access = { full_method_name: call.path, machines: [id], disks: chosen.map(deviceOf) };
    authorizer.audit(call, principal, { type: "talos_access", details: { talos_access: access } });
    for (const { id, path } of chosen) {
      // During an earlier wipe, disks may have been renamed, or a set may have allocated the machine.
      const disk = (await listDisks(operation)).find((each) => each.id === id);
      if (disk === undefined) throw refusal(operation, `the disk that was ${path} is missing`);
      await machines.wipeDisk(check(), disk, withZeroes);
    }
  }
  const loss = withZeroes
    ? "is overwritten with zeroes, which can take hours"
    : "loses its partitions and file systems";
  return chosen.map((disk) =>
    disk.systemDisk
      ? `${disk.path} loses Talos and the node token: the machine reboots, comes back ` +
        `only from boot media or the network, and may need "${sh`batuta ctl machine readmit ${id}`}"`
      : `${describeDisk({ ...reported.find(({ id }) => id === disk.id), ...disk })} ${loss}`
  );
}

function whyInUse({ state, id }: Operation): string | undefined {
  if (isMember(state, id)) {
    return "--disk wipes disks only outside of clusters; wipe it without --disk first, or use --data-disk";
  }
  const task = peekResource(state, MaintenanceTask, id);
  if (isTaskActive(task, peekResource(state, MaintenanceTaskStatus, id))) {
    return "an installation or upgrade is in progress";
  }
  const status = peekResource(state, MachineStatus, id)?.spec;
  if (!status?.connected) return "it is in no cluster, and not connected";
  return status.maintenance
    ? undefined
    : "it is in no cluster of this server, and not in maintenance: it runs a configuration, and its disks may hold another cluster's etcd or data";
}

/** Resolves disk names. The system disk is sorted last, because wiping it reboots the machine. */
function choose(
  operation: Operation,
  disks: readonly IdentifiedDisk[],
  words: readonly string[],
): IdentifiedDisk[] {
  const writable = disks.filter((disk) => !disk.readonly && /^[\w-]+$/.test(deviceOf(disk)));
  const names = new Set(words.join().toLowerCase().replaceAll("/dev/", "").match(/[^\s,;]+/g));
  const unknown = [...names.difference(new Set(writable.map(deviceOf)))];
  if (names.size > 0 && unknown.length === 0) {
    return writable.filter((disk) => names.has(deviceOf(disk))).sort((a, b) =>
      Number(a.systemDisk) - Number(b.systemDisk)
    );
  }
  const offered = writable.map((disk) => `${disk.path}${disk.systemDisk ? " (system)" : ""}`);
  const why = names.size === 0
    ? "it is in no cluster"
    : `it has no writable disk ${JSON.stringify(unknown.join(", ").slice(0, 200))}`;
  throw refusal(
    operation,
    `${why}; choose the disks to wipe with --disk: ${offered.join(", ") || "none"}`,
  );
}
