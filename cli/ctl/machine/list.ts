// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine list`: one line for each machine. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource, SpecOf } from "../../../lib/cosi/resource.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { MachineStatusSpec_Role as Role } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { findMainAddress } from "../../../resources/machine/machine_names.ts";
import { isPhysicalDisk, MachineStatus } from "../../../resources/machine/machine.ts";
import { reasonsOfMember, stageOf } from "../../../resources/machine/machine_state.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { getCluster, versionCell } from "../cluster/list.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { type ContextsOptions, printList, spansContexts } from "../across_contexts.ts";
import { warnOfHolds } from "../rollout/holds.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { findFilterSyntax, labelsInUse } from "../../../resources/machine/class_selector.ts";
import { usageError } from "../../usage.ts";
import { readSelection } from "../usage.ts";
import { compareNames, wordsOf } from "../../../lib/base/words.ts";
import { type Format, isData } from "../output/formats.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import type { Channel } from "../../../lib/rpc/client.ts";
import {
  type MachineCondition,
  readMachineConditions,
  readProblems,
  warnOfProblems,
} from "../problems.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";

interface ListOptions extends ContextsOptions {
  readonly output: Format;
  readonly cluster?: string;
  readonly selector?: string;
}

/** Prints the machines by cluster and name. */
export async function runMachineList(options: ListOptions): Promise<void> {
  const [cluster, { output }] = [options.cluster?.trim(), options];
  const { labelQueries = [] } = readSelection(options.selector);
  let isClusterFound = false;
  const problems: Obstacle[] = [];
  const isTable = output !== "name" && !isData(output);
  const read = async (state: State, channel: Channel) => {
    if (cluster !== undefined) {
      if (!spansContexts(options)) await getCluster(state, cluster);
      const clusters = await state.list(Cluster);
      isClusterFound ||= clusters.some(({ metadata }) => metadata.id === cluster);
    }
    const [machines, statuses, upgradeList, conditions] = await Promise.all([
      findResources(state, MachineStatus),
      findResources(state, ClusterMachineStatus),
      findResources(state, MachineUpgrade),
      readMachineConditions(channel, { cluster: cluster ?? "" }),
    ]);
    const isInUse = labelsInUse(() => machines.map(({ metadata }) => metadata));
    const mistake = options.selector && findFilterSyntax(options.selector, isInUse);
    if (mistake) throw usageError(`Cannot read selector "${options.selector}": ${mistake}`);
    if (isTable) problems.push(...await readProblems(channel));
    const members = new Map(statuses.map((member) => [member.metadata.id, member]));
    const upgrades = new Map(upgradeList.map((upgrade) => [upgrade.metadata.id, upgrade]));
    return machines.filter(({ spec }) => cluster === undefined || spec.cluster === cluster)
      .filter(({ metadata }) => labelsMatch(labelQueries, metadata.labels))
      .map((machine) =>
        rowOf(
          machine,
          members.get(machine.metadata.id),
          upgrades.get(machine.metadata.id),
          conditions.get(machine.metadata.id),
        )
      )
      .map((row) => isTable ? cellsOf(row) : row)
      .sort((a, b) =>
        compareNames(a.cluster, b.cluster) || compareNames(a.role, b.role) ||
        compareNames(a.name, b.name)
      );
  };
  await printList(options, read, {
    key: "uuid",
    wide: ["arch", "cores", "memory", "disks"],
    dataOnly: [
      "connected",
      "talosVersion",
      "targetTalosVersion",
      "memoryBytes",
      "diskBytes",
      "labels",
    ],
    empty: "no machines",
  });
  // No row shows the problems of machine sets, clusters and the server.
  warnOfProblems(
    problems.filter(({ machine, clusters }) =>
      machine === "" && (cluster === undefined || clusters.includes(cluster))
    ),
  );
  if (cluster !== undefined && !isClusterFound) {
    throw new CodedError("notFound", `Cannot find cluster "${cluster}" in any of the contexts`);
  }
  await warnOfHolds(options);
}

/** A table also shows the target version, and no number for hardware that is unknown. */
export function cellsOf<Row extends ReturnType<typeof rowOf>>(row: Row) {
  const isUpgrading = row.talos !== "" && row.targetTalosVersion !== row.talosVersion;
  return {
    ...row,
    talos: isUpgrading ? versionCell(row.talos, `v${row.targetTalosVersion}`) : row.talos,
    cores: row.cores || "",
    memory: row.memoryBytes === 0 ? "" : row.memory,
  };
}

/** The disks that can hold Talos or data. */
export function disksOf({ hardware }: SpecOf<typeof MachineStatus>) {
  return hardware?.blockdevices.filter((disk) => !disk.readonly && isPhysicalDisk(disk)) ?? [];
}

/** Formats the size of a disk. */
export function gigabytesOf(bytes: number): string {
  return `${Math.round(bytes / 1e9)}GB`;
}

/** The row of a machine in `machine list`. Not every caller gets a `condition`. */
export function rowOf(
  status: Resource<typeof MachineStatus>,
  member: Resource<typeof ClusterMachineStatus> | undefined,
  upgrade: Resource<typeof MachineUpgrade> | undefined,
  condition: MachineCondition | undefined,
) {
  const {
    stage = stageOf({ status, member, upgrade }),
    reason = member ? reasonsOfMember(member).join("; ") : status.spec.lastError,
  } = condition ?? {};
  const { metadata, spec } = status;
  const { processors = [], memoryModules = [], arch = "" } = spec.hardware ?? {};
  const memoryMib = memoryModules.reduce((sum, { sizeMb }) => sum + sizeMb, 0);
  const { standing = UpgradeState.NEW, target } = upgrade?.spec ?? {};
  const isUpgrading = member !== undefined && standing !== UpgradeState.NEW &&
    standing !== UpgradeState.CURRENT;
  const sizes = disksOf(spec).map(({ size }) => Number(size));
  return {
    name: spec.network?.hostname ?? "",
    uuid: metadata.id,
    cluster: spec.cluster,
    role: spec.role === Role.NONE ? "" : wordsOf(Role[spec.role]).replace(" ", "-"),
    status: stage.replaceAll(" ", "-"),
    talos: spec.talosVersion,
    address: findMainAddress(spec) ?? "",
    arch,
    cores: processors.reduce((sum, { coreCount }) => sum + coreCount, 0),
    memory: `${Number((memoryMib / 1024).toFixed(1))}GiB`,
    disks: sizes.map(gigabytesOf).join(),
    reason,
    connected: spec.connected,
    talosVersion: spec.talosVersion.replace(/^v/, ""),
    targetTalosVersion: (isUpgrading && target?.talos || spec.talosVersion).replace(/^v/, ""),
    memoryBytes: memoryMib * 2 ** 20,
    diskBytes: sizes.reduce((sum, size) => sum + size, 0),
    labels: metadata.labels,
  };
}
