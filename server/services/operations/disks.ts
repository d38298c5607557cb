// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Wipes disks of a machine that is not in a cluster.
 *
 * Each disk must be named. Otherwise a `wipe` that is repeated after the machine has left its
 * cluster would erase the data disks that the first call kept.
 *
 * @module
 */

import { sh } from "../../../base/shell.ts";
import { peekResource } from "../../../cosi/typed.ts";
import { MachineService, ResetRequest_WipeMode } from "../../../proto/gen/talos/machine_pb.ts";
import { type Disk, StorageService } from "../../../proto/gen/talos/storage_pb.ts";
import { MachineStatus } from "../../../resources/machine/machine_status.ts";
import {
  isTaskActive,
  MaintenanceTask,
  MaintenanceTaskStatus,
} from "../../../resources/machine/maintenance_task.ts";
import { createClient } from "../../../rpc/client.ts";
import { isMember } from "../../join/registered_machine.ts";
import { type Operation, refusal } from "./operation.ts";

const WIPE_MS = 120_000;

/** Wipes the named disks, which are looked up in the machine's current disk list. */
export async function wipeDisks(operation: Operation, words: readonly string[]): Promise<string[]> {
  const { authorizer, connections, call, id, dryRun } = operation;
  const principal = authorizer.principalOf(call);
  authorizer.require(principal, "Operator");
  requireFree(operation);
  const options = { signal: call.signal, timeoutMs: WIPE_MS };
  let chosen: Disk[] = [];
  await connections.use({ machineId: id, name: id, cluster: undefined }, async (channel) => {
    const storage = createClient(StorageService, channel);
    chosen = choose(operation, (await storage.disks({}, options)).messages[0]?.disks ?? [], words);
    if (dryRun) return;
    const access = { full_method_name: call.path, machines: [id], disks: chosen.map(nameOf) };
    authorizer.audit(call, principal, { type: "talos_access", details: { talos_access: access } });
    for (const disk of chosen) {
      // A machine set may have allocated the machine meanwhile.
      requireFree(operation);
      if (disk.systemDisk) {
        await createClient(MachineService, channel).reset({
          reboot: true,
          mode: ResetRequest_WipeMode.SYSTEM_DISK,
        }, options);
      } else await storage.blockDeviceWipe({ devices: [{ device: nameOf(disk) }] }, options);
    }
  });
  return chosen.map((disk) =>
    disk.systemDisk
      ? `/dev/${
        nameOf(disk)
      } loses Talos and the node token: the machine reboots, comes back only ` +
        `from boot media or the network, and may need "${sh`batuta ctl machine readmit ${id}`}"`
      : `/dev/${nameOf(disk)} (${
        Math.round(Number(disk.size) / 1e9)
      } GB) loses its partitions and file systems`
  );
}

function requireFree(operation: Operation): void {
  const { state, id } = operation;
  if (isMember(state, id)) {
    throw refusal(
      operation,
      "--disk wipes disks only outside of clusters; wipe it without --disk first, or use --data-disk",
    );
  }
  const task = peekResource(state, MaintenanceTask, id);
  if (isTaskActive(task, peekResource(state, MaintenanceTaskStatus, id))) {
    throw refusal(operation, "an installation or upgrade is in progress");
  }
  const status = peekResource(state, MachineStatus, id)?.spec;
  if (!status?.connected) throw refusal(operation, "it is in no cluster, and not connected");
  if (status.maintenance) return;
  throw refusal(
    operation,
    "it is in no cluster of this server, and not in maintenance; reset it from its boot menu",
  );
}

function nameOf({ deviceName }: Disk): string {
  return deviceName.replace(/^\/dev\//, "");
}

/** Resolves disk names. The system disk is sorted last, because wiping it reboots the machine. */
function choose(operation: Operation, disks: readonly Disk[], words: readonly string[]): Disk[] {
  const writable = disks.filter((disk) => !disk.readonly && /^[\w-]+$/.test(nameOf(disk)));
  const names = new Set(words.join().toLowerCase().replaceAll("/dev/", "").match(/[^\s,;]+/g));
  const unknown = [...names.difference(new Set(writable.map(nameOf)))];
  if (names.size > 0 && unknown.length === 0) {
    return writable.filter((disk) => names.has(nameOf(disk))).sort((a, b) =>
      Number(a.systemDisk) - Number(b.systemDisk)
    );
  }
  const offered = writable.map((disk) =>
    `/dev/${nameOf(disk)}${disk.systemDisk ? " (system)" : ""}`
  );
  const why = names.size === 0
    ? "it is in no cluster"
    : `it has no writable disk ${JSON.stringify(unknown.join(", ").slice(0, 200))}`;
  throw refusal(
    operation,
    `${why}; choose the disks to wipe with --disk: ${offered.join(", ") || "none"}`,
  );
}
