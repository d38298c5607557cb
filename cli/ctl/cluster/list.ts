// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster list`, and the lookup of cluster names. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import {
  type ClusterList,
  type ClusterList_Row,
  ListService,
} from "../../../proto/gen/batuta/lists_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { describeClusters, unknownCluster } from "../../../resources/cluster/cluster_names.ts";
import { describeVersion } from "../../../resources/cluster/running_versions.ts";
import { usageError } from "../../usage.ts";
import { type ContextsOptions, printList, spansContexts } from "../across_contexts.ts";
import { isData, type OutputOptions } from "../output/formats.ts";
import { askServer } from "../questions.ts";
import { subjectsOf } from "../rollout/subjects.ts";
import { readSelection } from "../usage.ts";
import { isForPeople, warnOfHolds, warnOfProblems } from "../warnings.ts";

/** The fields of a cluster in `cluster list`. */
export function rowOf(row: ClusterList_Row) {
  const { name, phase, ready, machines, healthy, connected, talos, kubernetes } = row;
  const { runningTalos, runningKubernetes, available, tainted, labels, problems } = row;
  return {
    ...{ name, phase, ready, machines, healthy, connected, talos, kubernetes },
    ...{ runningTalos, runningKubernetes, available, tainted, labels, problems },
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
  const { selector, output } = options;
  readSelection(selector);
  const lists: ClusterList[] = [];
  const read = async (state: State) => {
    const list = await askServer(state, ListService, (server) => server.listClusters({ selector }));
    lists.push(list);
    return list.clusters.map((row) =>
      isData(output) ? rowOf(row) : {
        ...rowOf(row),
        ready: row.lacksOnlyPlanned ? "true*" : row.ready,
        talos: versionCell(row.runningTalos, row.talos),
        kubernetes: versionCell(row.runningKubernetes, row.kubernetes),
      }
    );
  };
  await printList(options, read, {
    key: "name",
    wide: ["connected", "available", "tainted"],
    dataOnly: ["problems", "runningTalos", "runningKubernetes"],
    empty: "no clusters",
  });
  if (!isForPeople(output)) return;
  if (lists.some(({ clusters }) => clusters.some((row) => row.lacksOnlyPlanned))) {
    console.error("* except for machines that are out of service");
  }
  warnOfProblems(lists.map(({ warnings }) => warnings));
  if (!spansContexts(options)) warnOfHolds(lists[0]?.warnings);
}

/** Reads a cluster that {@linkcode getCluster} has found. */
export async function readCluster(state: State, id: string): Promise<Resource<typeof Cluster>> {
  const cluster = await findResource(state, Cluster, id);
  if (cluster === undefined) throw new CodedError("notFound", `Cluster "${id}" was deleted`);
  return cluster;
}

/** Checks that the named cluster exists. Without a name, returns the only cluster. */
export async function getCluster(state: State, word: string | undefined): Promise<string> {
  const given = word?.trim();
  // If the Get fails, the list tells why.
  const found = given && await state.get(refOf(Cluster, given)).catch(() => undefined);
  const names = (found ? [found] : await state.list(Cluster)).map(({ metadata }) => metadata.id);
  const name = given ?? (names.length === 1 ? names[0] : undefined);
  if (name === undefined) throw usageError(`specify a cluster; ${describeClusters(names)}`);
  if (!names.includes(name)) throw unknownCluster(name, names);
  subjectsOf(state).clusters.add(name);
  return name;
}
