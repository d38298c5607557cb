// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the status of the lab's machines and clusters for the terminal. @module */

import { shellWord } from "../../lib/base/shell.ts";

/** The status of a machine, as the server reports it. */
export interface LabMachine {
  readonly id: string;
  readonly hostname: string;
  readonly isConnected: boolean;
  /** The Talos stage in lower-case words; empty while it is unknown. */
  readonly stage: string;
  readonly cluster: string;
  /** The server has seen it in maintenance mode, so a cluster can take it. */
  readonly isFree: boolean;
  /** The machine's last error. A rebooting machine always has one. */
  readonly error: string;
}

/** The status of a cluster, as the server reports it. */
export interface LabCluster {
  readonly id: string;
  readonly phase: string;
  readonly isReady: boolean;
  readonly healthy: number;
  readonly total: number;
}

/** The status of all machines and clusters. */
export interface LabStatus {
  readonly machines: readonly LabMachine[];
  readonly clusters: readonly LabCluster[];
}

/** Whether a cluster is running and ready. */
export function isRunning({ clusters }: LabStatus, id: string): boolean {
  return clusters.some((cluster) =>
    cluster.id === id && cluster.phase === "running" && cluster.isReady
  );
}

/** Whether at least `count` machines are connected, and can be used or are in use. */
export function haveJoined({ machines }: LabStatus, count: number): boolean {
  return machines.filter(({ isConnected, isFree, cluster, stage }) =>
    isConnected && (isFree || cluster !== "" || stage === "running")
  ).length >= count;
}

/** The maximum number of machine rows in the table. Further machines are only counted. */
const MAX_ROWS = 15;

/** Renders the current status as a table. */
export function renderTable({ machines, clusters }: LabStatus): string[] {
  const rows = machines.slice(0, MAX_ROWS).map((machine) => [
    machine.hostname || "-",
    machine.isConnected ? "yes" : "no",
    machine.stage || "-",
    machine.cluster || "-",
    machine.id,
  ]);
  const lines = alignColumns([["MACHINE", "CONNECTED", "STAGE", "CLUSTER", "UUID"], ...rows]);
  const rest = machines.length - rows.length;
  if (rest > 0) lines.push(`and ${rest} more`);
  if (clusters.length > 0) lines.push("", ...clusters.map(describeCluster));
  return lines;
}

/** Describes each status change in one line, for output that is not a terminal. */
export function describeChanges(before: LabStatus, after: LabStatus): string[] {
  const lines: string[] = [];
  // A machine reports its host name a moment after it has connected.
  const isNamed = ({ hostname }: LabMachine): boolean => hostname !== "";
  for (const machine of after.machines.filter(isNamed)) {
    const old = before.machines.find((other) => other.id === machine.id && isNamed(other));
    const name = `machine ${machine.hostname}`;
    if (machine.isConnected && old?.isConnected !== true) lines.push(`${name} is connected`);
    if (!machine.isConnected && old?.isConnected === true) lines.push(`${name} is disconnected`);
    if (machine.stage !== "" && machine.stage !== old?.stage) {
      lines.push(`${name} is ${machine.stage}`);
    }
  }
  for (const cluster of after.clusters) {
    const line = describeCluster(cluster);
    const old = before.clusters.find(({ id }) => id === cluster.id);
    if (old === undefined || describeCluster(old) !== line) lines.push(line);
  }
  for (const { id } of before.clusters) {
    if (!after.clusters.some((cluster) => cluster.id === id)) lines.push(`cluster "${id}" is gone`);
  }
  return lines;
}

/** Describes why the lab is not ready, for the timeout error of `--once`. */
export function describeUnready({ machines, clusters }: LabStatus, wanted: number): string[] {
  const joined = machines.filter(({ isConnected }) => isConnected).length;
  const lines = clusters.map(describeCluster);
  if (joined < wanted) lines.push(`${joined} of ${wanted} machines are connected`);
  for (const { id, hostname, stage, cluster, error } of machines) {
    if (cluster === "" && error === "") continue;
    lines.push(
      `machine ${hostname || id} is ${stage || "unknown"}${error === "" ? "" : `: ${error}`}`,
    );
  }
  return lines;
}

/** The input of {@linkcode describeNextSteps}. */
export interface NextSteps {
  /** The success message, such as `cluster "lab" is running`. */
  readonly done: string;
  /** The cluster's name; absent if the lab has no cluster. */
  readonly cluster?: string;
  readonly machines: number;
  /** The command that starts the client, such as `batuta ctl`. */
  readonly ctl: string;
  /** The value for `--endpoint`; empty if the client uses this server by default. */
  readonly endpoint: string;
  readonly isThrowAway: boolean;
  /** The address of the quick start in the server's manual. */
  readonly quickStartUrl: string;
}

/** Lists commands that the user can try once the lab is running. */
export function describeNextSteps(steps: NextSteps): string[] {
  const { done, cluster, machines, ctl, endpoint, isThrowAway, quickStartUrl } = steps;
  const command = (text: string): string =>
    `  ${ctl} ${text}${endpoint === "" ? "" : ` --endpoint ${shellWord(endpoint)}`}`;
  const more = cluster === undefined ? machines > 0 ? [command("cluster create demo")] : [] : [
    `${command(`kubeconfig ${cluster}`)} && kubectl get nodes`,
    command(`cluster status ${cluster} --watch`),
    ...(machines >= 3 ? [command(`cluster scale ${cluster} --workers 2`)] : []),
  ];
  return [
    "",
    done,
    "",
    "Look around from another terminal:",
    command("machine list"),
    ...more,
    "",
    `Ctrl-C ends the lab${isThrowAway ? " and throws its state away" : "; its state stays"}.`,
    `Next, see how Batuta stops and undoes a bad patch: ${quickStartUrl}`,
  ];
}

function describeCluster({ id, phase, isReady, healthy, total }: LabCluster): string {
  const ready = isReady ? "ready" : "not ready";
  return `cluster "${id}": ${phase}, ${ready}, ${healthy} of ${total} machines healthy`;
}

function alignColumns(rows: readonly (readonly string[])[]): string[] {
  const widths = (rows[0] ?? []).map((_, column) =>
    Math.max(...rows.map((row) => row[column]?.length ?? 0))
  );
  return rows.map((row) =>
    row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join("  ").trimEnd()
  );
}
