// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The steps that come first when a cluster is deleted without resetting its machines.
 *
 * The Cluster stores that decision before its deletion starts, also for an aborted import, and the
 * server drops its credentials first.
 *
 * @module
 */

import { lookup, one, type ReaderOf, unread } from "../../lib/cosi/inputs.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { isDetaching, isImporting } from "../../resources/cluster/adoption.ts";
import type { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";

/** The inputs of {@linkcode findDetachStep}. */
export const DETACH_INPUTS = {
  credentials: unread(one(TalosConfig)),
  secrets: unread(one(ClusterSecret)),
  members: lookup(MachineSetNode, Link),
};

/** What must happen before the machine sets of a detached cluster are deleted. */
export type DetachStep =
  /** The server must lose its access to the machines, so that no fault can reset them. */
  | { readonly kind: "dropCredentials" }
  /** A registered machine would look free once it has left the cluster. */
  | { readonly kind: "unregister"; readonly ids: readonly string[] };

/** The next step; `undefined` if none is left, or the cluster is not being detached. */
export async function findDetachStep(
  { metadata }: Resource<typeof Cluster>,
  reader: ReaderOf<typeof DETACH_INPUTS>,
): Promise<DetachStep | undefined> {
  const { id, phase } = metadata;
  if (phase === "running" || !isDetaching(metadata)) return undefined;
  if (await reader.find(TalosConfig, id) ?? await reader.find(ClusterSecret, id)) {
    return { kind: "dropCredentials" };
  }
  // The client that aborts an import deletes the Links, and fails if one is missing.
  if (isImporting(metadata)) return undefined;
  const ids: string[] = [];
  for (const node of await reader.list(MachineSetNode, { labels: { [LABEL_CLUSTER]: id } })) {
    const link = await reader.find(Link, node.metadata.id);
    if (link?.metadata.phase === "running") ids.push(node.metadata.id);
  }
  return ids.length === 0 ? undefined : { kind: "unregister", ids };
}
