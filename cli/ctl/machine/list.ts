// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine list`: one line for each machine. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { compareNames } from "../../../lib/base/words.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import {
  type ListMachinesRequest,
  ListService,
  type MachineList,
  type MachineList_Row,
} from "../../../proto/gen/batuta/lists_pb.ts";
import { type ContextsOptions, printList, spansContexts } from "../across_contexts.ts";
import { versionCell } from "../cluster/list.ts";
import { type Format, isData } from "../output/formats.ts";
import { askServer } from "../questions.ts";
import { readSelection } from "../usage.ts";
import { isForPeople, warnOfHolds, warnOfProblems } from "../warnings.ts";

interface ListOptions extends ContextsOptions {
  readonly output: Format;
  readonly cluster?: string;
  readonly selector?: string;
}

/** Asks for the rows of machines. */
export async function listMachines(
  state: State,
  request: Partial<Omit<ListMachinesRequest, "$typeName">>,
): Promise<Pick<MachineList, "machines" | "warnings" | "lacksCluster">> {
  const parts = await askServer(
    state,
    ListService,
    (server) => Array.fromAsync(server.listMachines(request)),
  );
  const { warnings, lacksCluster = false } = parts.at(-1) ?? {};
  return { machines: parts.flatMap(({ machines }) => machines), warnings, lacksCluster };
}

/** Prints the machines by cluster and name. */
export async function runMachineList(options: ListOptions): Promise<void> {
  const [cluster, { output, selector }] = [options.cluster?.trim(), options];
  readSelection(selector);
  const warnings: MachineList["warnings"][] = [];
  let isClusterFound = false;
  const read = async (state: State) => {
    const list = await listMachines(state, {
      cluster,
      selector,
      withLabels: isData(output),
      allowsMissingCluster: spansContexts(options),
    });
    isClusterFound ||= !list.lacksCluster;
    warnings.push(list.warnings);
    return list.machines.map(rowOf).map((row) => isForPeople(output) ? cellsOf(row) : row)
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
  if (!isClusterFound) {
    throw new CodedError("notFound", `Cannot find cluster "${cluster}" in any of the contexts`);
  }
  if (!isForPeople(output)) return;
  warnOfProblems(warnings);
  if (!spansContexts(options)) warnOfHolds(warnings[0]);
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

/** Formats the size of a disk. */
export function gigabytesOf(bytes: number): string {
  return `${Math.round(bytes / 1e9)}GB`;
}

/** The fields of a machine in `machine list`. */
export function rowOf(row: MachineList_Row) {
  const { name, uuid, cluster, role, status, talos, address, arch, cores, memoryMib } = row;
  const sizes = row.diskBytes.map(Number);
  return {
    ...{ name, uuid, cluster, role, status, talos, address, arch, cores },
    memory: `${Number((memoryMib / 1024).toFixed(1))}GiB`,
    disks: sizes.map(gigabytesOf).join(),
    reason: row.reason,
    connected: row.connected,
    talosVersion: talos.replace(/^v/, ""),
    targetTalosVersion: row.targetTalos,
    memoryBytes: memoryMib * 2 ** 20,
    diskBytes: sizes.reduce((sum, size) => sum + size, 0),
    labels: row.labels,
  };
}
