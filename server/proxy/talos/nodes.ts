// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Resolves the `node` and `nodes` metadata of a Talos call to machines. An ambiguous name is an
 * error, and a machine that the caller may not see is reported as not found.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { findNearest } from "../../../lib/base/nearest.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { namesOfMachine, plainName } from "../../../resources/machine/machine_names.ts";
import type { Metadata } from "../../../lib/rpc/grpc/metadata.ts";

/** A machine that a call goes to. */
export interface Node {
  readonly machineId: string;
  /** The name that the caller used. */
  readonly name: string;
  readonly cluster: string | undefined;
}

/** The cluster and machine names in a call's metadata. */
export interface Destination {
  readonly cluster: string | undefined;
  readonly names: readonly string[];
}

/** The maximum number of names in an error message. */
const MAX_LISTED = 10;

/** Reads the destination of a call. Old clients send several names in one value, with commas. */
export function readDestination(metadata: Metadata): Destination {
  const valuesOf = (key: string): string[] =>
    metadata.getAll(key).flatMap((value) => String(value).match(/[^\s,;]+/g) ?? []);
  const [one, several] = [valuesOf("node"), valuesOf("nodes")];
  const names = [...one, ...several];
  if (one.length > 0 && names.length > 1) {
    throw new CodedError(
      "invalidArgument",
      `Cannot choose a machine: the gRPC metadata "node" takes one name and excludes "nodes": got ${
        listedNames(names, MAX_LISTED)
      }`,
    );
  }
  return { cluster: metadata.text("context") || undefined, names };
}

/**
 * Finds the machines of a destination, each once: one that is named twice must not reboot twice.
 *
 * @param maySee Whether the caller may know of the machines of a cluster, or of those without one.
 */
export function findNodes(
  state: StateView,
  { cluster, names }: Destination,
  maySee: (cluster: string | undefined) => boolean,
): Node[] {
  if (cluster !== undefined && peekResource(state, Cluster, cluster) === undefined) {
    throw new CodedError(
      "notFound",
      `Cannot find cluster "${cluster}"; "batuta ctl cluster list" lists all clusters`,
    );
  }
  if (names.length === 0) return [anyControlPlane(state, cluster)];
  const isInReach = (node: Node): boolean =>
    (cluster === undefined || node.cluster === cluster) && maySee(node.cluster);
  let index: Map<string, Node[]> | undefined;
  const found = new Map<string, Node>();
  const unknown: string[] = [];
  for (const name of names) {
    const plain = plainName(name);
    // A UUID takes precedence, so that a machine cannot impersonate another through its hostname.
    const byId = peekResource(state, Machine, plain) && nodeOf(state, plain);
    const matches = byId !== undefined && isInReach(byId)
      ? [byId]
      : (index ??= indexNames(state, cluster, isInReach)).get(plain) ?? [];
    const [match] = matches;
    if (matches.length > 1) throw ambiguous(name, matches);
    if (match === undefined) unknown.push(name);
    else if (!found.has(match.machineId)) found.set(match.machineId, { ...match, name });
  }
  if (unknown.length > 0) throw notFound(unknown, cluster, [...index?.values() ?? []].flat());
  return [...found.values()];
}

/** The cluster that a machine is in at this moment. */
export function clusterOfMachine(state: StateView, machineId: string): string | undefined {
  return peekResource(state, ClusterMachine, machineId)?.metadata.labels[LABEL_CLUSTER];
}

function nodeOf(state: StateView, machineId: string): Node {
  const name = peekResource(state, MachineStatus, machineId)?.spec.network?.hostname || machineId;
  return { machineId, name, cluster: clusterOfMachine(state, machineId) };
}

function indexNames(
  state: StateView,
  cluster: string | undefined,
  isInReach: (node: Node) => boolean,
): Map<string, Node[]> {
  const machines = cluster === undefined
    ? listResources(state, Machine)
    : listResources(state, ClusterMachine, { [LABEL_CLUSTER]: cluster });
  const index = new Map<string, Node[]>();
  for (const { metadata: { id } } of machines) {
    const node = nodeOf(state, id);
    const status = peekResource(state, MachineStatus, id);
    if (status === undefined || !isInReach(node)) continue;
    const names = new Set(namesOfMachine(status.spec));
    const nodename = peekResource(state, ClusterMachineIdentity, id)?.spec.nodename;
    if (nodename) names.add(plainName(nodename));
    for (const name of names) {
      const others = index.get(name);
      if (others === undefined) index.set(name, [node]);
      else others.push(node);
    }
  }
  return index;
}

function anyControlPlane(state: StateView, cluster: string | undefined): Node {
  if (cluster === undefined) {
    throw new CodedError("invalidArgument", "Cannot choose a machine: name one with --nodes");
  }
  const connected = listResources(state, ClusterMachineStatus, { [LABEL_CLUSTER]: cluster })
    .filter(({ metadata: { labels } }) =>
      LABEL_CONTROL_PLANE_ROLE in labels && LABEL_CONNECTED in labels
    );
  const chosen = connected.find(({ spec }) => spec.ready) ?? connected[0];
  if (chosen !== undefined) return nodeOf(state, chosen.metadata.id);
  throw new CodedError(
    "unavailable",
    `Cannot choose a machine: no control plane of cluster "${cluster}" is connected`,
  );
}

function ambiguous(name: string, matches: readonly Node[]): CodedError {
  const all = matches.map(({ machineId, cluster }) => `${machineId} (${cluster ?? "no cluster"})`);
  return new CodedError(
    "invalidArgument",
    `Cannot choose machine "${name}": the name matches ${
      listedNames(all, MAX_LISTED)
    }; specify the machine by its UUID`,
  );
}

function notFound(
  unknown: readonly string[],
  cluster: string | undefined,
  nodes: readonly Node[],
): CodedError {
  const known = nodes.map(({ name }) => name).sort();
  const nearest = findNearest(unknown[0] ?? "", new Set(known));
  const offered = [...new Set(nearest === undefined ? known : [nearest, ...known])];
  const where = cluster === undefined ? "" : ` in cluster "${cluster}"`;
  return new CodedError(
    "notFound",
    `Cannot find machine ${listedNames(unknown.map((name) => `"${name}"`), MAX_LISTED)}${where}: ` +
      `machines that you can access: ${listedNames(offered, MAX_LISTED) || "none"}`,
  );
}
