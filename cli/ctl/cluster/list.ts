// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster list`, and the lookup of cluster names. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { findNearest } from "../../../lib/base/nearest.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import { ClusterStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { LABEL_TAINTED } from "../../../resources/labels.ts";
import { usageError } from "../../usage.ts";
import { type ContextsOptions, printList } from "../across_contexts.ts";
import { wordsOf } from "../../../lib/base/words.ts";
import { isData, type OutputOptions } from "../output/formats.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { warnOfHolds } from "../rollout/holds.ts";
import { readSelection } from "../usage.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import type { Channel } from "../../../lib/rpc/client.ts";
import { subjectsOf } from "../rollout/subjects.ts";
import { describeVersion } from "../../../resources/cluster/running_versions.ts";
import { findOnlyOutOfService } from "./out_of_service.ts";
import { readProblems, warnOfProblems } from "../problems.ts";

/** Whether a label is one that users may set. */
export function isUserLabel(key: string): boolean {
  return !/^(?:omni\.sidero\.dev|batuta\.altlinux\.org)\//.test(key);
}

/** The labels without those of the server. */
export function userLabelsOf(labels: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(labels).filter(([key]) => isUserLabel(key)));
}

/** The row of a cluster in `cluster list`. Its status has a copy of its labels. */
export function rowOf(
  { metadata, spec }: Resource<typeof ClusterStatus>,
  problems: readonly Obstacle[],
) {
  return {
    name: metadata.id,
    phase: wordsOf(Phase[spec.phase]).replace(" ", "-"),
    ready: spec.ready,
    machines: spec.machines?.total ?? 0,
    healthy: spec.machines?.healthy ?? 0,
    connected: spec.machines?.connected ?? 0,
    talos: spec.talosVersion,
    kubernetes: spec.kubernetesVersion,
    runningTalos: spec.runningTalosVersion || spec.talosVersion,
    runningKubernetes: spec.runningKubernetesVersion || spec.kubernetesVersion,
    available: spec.available,
    tainted: LABEL_TAINTED in metadata.labels,
    labels: userLabelsOf(metadata.labels),
    problems: [
      ...new Set(
        problems.flatMap(({ clusters, code }) => clusters.includes(metadata.id) ? code : []),
      ),
    ],
  };
}

/** A running and a target version as one word, so that `awk` finds the later columns. */
export function versionCell(running: string, target: string): string {
  return describeVersion(running, target).replaceAll(" ", "");
}

/** Prints one line for each cluster. */
export async function runClusterList(
  options: ContextsOptions & OutputOptions & { readonly selector?: string },
): Promise<void> {
  const selection = readSelection(options.selector);
  const shown: Obstacle[] = [];
  let hasPlanned = false;
  const read = async (state: State, channel: Channel) => {
    const statuses = await findResources(state, ClusterStatus, selection);
    const problems = await readProblems(channel);
    const ids = new Set(statuses.map(({ metadata }) => metadata.id));
    shown.push(...problems.filter(({ clusters }) => clusters.some((id) => ids.has(id))));
    const rows = statuses.map((status) => rowOf(status, problems));
    if (isData(options.output)) return rows;
    const planned = await findOnlyOutOfService(state, statuses);
    const isPlanned = ({ name, problems }: typeof rows[number]): boolean =>
      planned.includes(name) && problems.length === 0;
    hasPlanned ||= rows.some(isPlanned);
    return rows.map((row) => ({
      ...row,
      ready: isPlanned(row) ? "true*" : row.ready,
      talos: versionCell(row.runningTalos, row.talos),
      kubernetes: versionCell(row.runningKubernetes, row.kubernetes),
    }));
  };
  await printList(options, read, {
    key: "name",
    wide: ["connected", "available", "tainted"],
    dataOnly: ["problems", "runningTalos", "runningKubernetes"],
    empty: "no clusters",
  });
  if (options.output === "name" || isData(options.output)) return;
  if (hasPlanned) console.error("* except for machines that are out of service");
  warnOfProblems(shown);
  await warnOfHolds(options);
}

/** Reads a cluster that {@linkcode getCluster} has found. */
export async function readCluster(state: State, id: string): Promise<Resource<typeof Cluster>> {
  const cluster = await findResource(state, Cluster, id);
  if (cluster === undefined) throw new CodedError("notFound", `Cluster "${id}" was deleted`);
  return cluster;
}

/** Checks that the named cluster exists. Without a name, returns the only cluster. */
export async function getCluster(state: State, word: string | undefined): Promise<string> {
  const names = (await findResources(state, Cluster)).map(({ metadata }) => metadata.id);
  const name = word?.trim() ?? (names.length === 1 ? names[0] : undefined);
  if (name !== undefined && names.includes(name)) {
    subjectsOf(state).clusters.add(name);
    return name;
  }
  const there = `existing clusters: ${names.slice(0, 10).join(", ") || "none"}${
    names.length > 10 ? ", …" : ""
  }`;
  if (name === undefined) throw usageError(`specify a cluster; ${there}`);
  const nearest = findNearest(name, names);
  throw new CodedError(
    "notFound",
    `Cannot find cluster "${name}": ${
      nearest === undefined ? there : `did you mean "${nearest}"?`
    }`,
  );
}
