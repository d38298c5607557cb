// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for etcd. @module */

import { staysFull } from "../../../controllers/safety/etcd/database_size.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import {
  EtcdDatabaseStatus,
  EtcdDefragmentationStatus,
  NOSPACE,
} from "../../../resources/cluster/etcd_database.ts";
import { printTime } from "../../../resources/maintenance/pause.ts";
import {
  commandRemedy,
  manualRemedy,
  NO_LOSS,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import { findQuorumLoss } from "../fleet/quorum.ts";
import { isConnected, type Row } from "../fleet/row.ts";
import { checkSilent, powerCycle, powerOn } from "./machines.ts";
import { replaceMachines } from "./membership.ts";
import { describeOwnedRemoval } from "./owner.ts";
import { namesOf, type Situation } from "./situation.ts";
import {
  EtcdBackupStoreStatus,
  NO_STORE,
  STORE_STATUS_ID,
} from "../../../resources/backup/backup_store.ts";

function isReachable(machine: Row): boolean {
  return isConnected(machine) && !(machine.flags & MachineFlag.MAINTENANCE);
}

/** Brings the members back, or starts etcd again from a survivor or from a backup. */
export function regainQuorum({ reader, cluster }: Situation): Remedy[] {
  const { down = [], survivors = [] } = findQuorumLoss(reader, cluster) ?? {};
  const connected = { reader, cluster, machines: down.filter(isReachable) };
  const remedies = [
    ...powerOn({ reader, machines: down }),
    ...checkSilent(connected),
    ...powerCycle(connected),
  ];
  const stale = peekResource(reader, EtcdRecoveryStatus, cluster)?.spec.stale ?? [];
  const all = [...survivors, ...down, ...stale.flatMap((id) => reader.findMachine(id) ?? [])];
  const [sources, away] = [survivors.filter(isReachable), all.filter((one) => !isReachable(one))];
  if (sources.length === 0) return remedies;
  const without = away.length === 0 ? [] : ["--without", away.map(({ id }) => id).join(",")];
  const condition = away.length === 0
    ? ""
    : ` First make sure that the power of ${namesOf(...away)} is off.`;
  const disks = "/var with its local volumes on every control plane";
  const store = peekResource(reader, EtcdBackupStoreStatus, STORE_STATUS_ID)?.spec;
  const location = store?.configurationName === "disabled"
    ? ` A recovery saves the data first, but ${NO_STORE}.`
    : "";
  remedies.push(commandRemedy(
    `Recover etcd from ${namesOf(...sources)}.${location}${condition}`,
    ["cluster", "recover", cluster, ...without],
    { loss: "data", loses: `the writes that had not reached ${namesOf(...sources)}, and ${disks}` },
    all,
  ));
  const backupMs = instantMs(peekResource(reader, EtcdBackupStatus, cluster)?.spec.lastBackupTime);
  if (backupMs === 0) return remedies;
  return [
    ...remedies,
    commandRemedy(
      `Restore the last backup of etcd.${condition}`,
      ["backup", "restore", cluster, "latest", ...without],
      { loss: "data", loses: `all writes after ${printTime(backupMs)}, and ${disks}` },
      all,
    ),
  ];
}

/** Brings back or replaces the control planes that a finished restore has left out. */
export async function completeControlPlane(situation: Situation): Promise<Remedy[]> {
  const machines = situation.named.filter((machine) => !isReachable(machine));
  return [
    ...powerOn({ ...situation, machines }),
    ...await replaceMachines({ ...situation, machines }),
  ];
}

/** Defragments etcd, unless that has freed nothing. */
export function freeEtcdSpace({ reader, cluster }: Situation): Remedy[] {
  const { databases = [], alarms = [] } = peekResource(reader, EtcdDatabaseStatus, cluster)?.spec ??
    {};
  const { results = [], run } = peekResource(reader, EtcdDefragmentationStatus, cluster)?.spec ??
    {};
  const defragment = commandRemedy(
    "Compact and defragment etcd.",
    ["cluster", "defragment", cluster, ...alarms.length > 0 ? ["--now"] : []],
    { loss: "availability", loses: "each etcd member in turn, for some seconds" },
  );
  const raiseQuota = manualRemedy(
    'Raise the quota, as "etcd is full" in the troubleshooting guide describes.',
    "raiseEtcdQuota",
    { loss: "availability", loses: "each control plane in turn, for one reboot" },
  );
  if (staysFull(results, databases)) return [raiseQuota];
  // The same command again would change nothing.
  if (!run?.now || run.reason === "") return [defragment, raiseQuota];
  const description = `Clear what the requested defragmentation waits for: ${run.reason}.`;
  return [manualRemedy(description, "manual", NO_LOSS), raiseQuota];
}

/** The alarm outlives its member, so after the removal it names no machine. */
export function removeCorrupt({ reader, cluster }: Situation): Remedy[] {
  const alarms = (peekResource(reader, EtcdDatabaseStatus, cluster)?.spec.alarms ?? [])
    .filter(({ type }) => type !== NOSPACE);
  const machines = alarms.flatMap(({ machine }) => reader.findMachine(machine) ?? []);
  const disarm = "run `talosctl etcd alarm disarm`";
  if (machines.length === 0) {
    const description =
      `If \`talosctl etcd members\` no longer lists the member that the alarm names, ${disarm}. ` +
      "Otherwise remove that member's machine first.";
    return [manualRemedy(description, "manual", NO_LOSS)];
  }
  const names = namesOf(...machines);
  const edit = describeOwnedRemoval(
    reader,
    reader.findOwner(cluster),
    machines.map(({ id }) => id),
  );
  const commands = machines.flatMap(({ id }) => [
    ...edit ? [] : [ctl("machine", "wipe", id, "--no-wait")],
    ctl("machine", "release", id),
  ]).map((command) => `\`${command}\``);
  const first = edit ? `. ${edit} Approve that commit, and run` : ":";
  const description =
    `Remove ${names} without a drain, which the alarm would block${first} ${
      commands.join(", then ")
    }. ` +
    `Then ${disarm}, and check the disk and memory of ${names}.`;
  const loses = `the local volumes of ${names}, whose pods stop without a drain`;
  return [manualRemedy(description, "manual", { loss: "disk", loses }, machines)];
}
