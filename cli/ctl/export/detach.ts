// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Hands a cluster over to `talosctl`. Each step starts from the present state of the server and the
 * nodes, so a repeated command continues. Nothing changes before every node has answered directly.
 * The cluster is marked before a node changes, so a deletion from then on resets no machine.
 *
 * @module
 */

import { retryOnConflict } from "../../../lib/base/retry.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { type Content, findResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterWorkloadProxyStatus } from "../../../resources/kubernetes/services.ts";
import { ANNOTATION_CLUSTER_DETACH, ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { type AdoptingServer, waitForRemoval, waitUntil } from "../adoption/server.ts";
import { tearDownWithoutReset } from "../cluster/detach_removal.ts";
import { adminCredentialsOf, fetchExport, writeExport, writeIndex } from "./files.ts";
import { checkEndpoint, detachNodes, reachNodes } from "./nodes.ts";

/** What to detach, and how to reach it. */
export interface DetachRequest {
  readonly cluster: string;
  readonly directory: string;
  readonly addresses: readonly string[];
  readonly checksEndpoint: boolean;
}

/** Updates the Cluster, unless `edit` returns nothing. */
function editCluster(
  { state }: AdoptingServer,
  id: string,
  edit: (stored: Resource<typeof Cluster>) => Content<typeof Cluster> | undefined,
): Promise<void> {
  return retryOnConflict(async () => {
    const stored = await findResource(state, Cluster, id);
    if (stored === undefined) throw new CodedError("notFound", `Cluster "${id}" was deleted`);
    const content = edit(stored);
    if (content !== undefined) await replaceResource(state, Cluster, stored, content);
  });
}

function annotate(server: AdoptingServer, id: string, key: string): Promise<void> {
  return editCluster(
    server,
    id,
    ({ spec, metadata: { annotations } }) =>
      key in annotations ? undefined : { spec, annotations: { ...annotations, [key]: "" } },
  );
}

/** The server deletes the exposer while it still reaches Kubernetes, and before the lock. */
async function removeExposer(server: AdoptingServer, id: string): Promise<void> {
  await editCluster(
    server,
    id,
    ({ spec }) =>
      spec.features?.enableWorkloadProxy
        ? { spec: { ...spec, features: { ...spec.features, enableWorkloadProxy: false } } }
        : undefined,
  );
  await waitUntil(
    server,
    async (state) =>
      await findResource(state, ClusterWorkloadProxyStatus, id) &&
      "the server is deleting the service exposer, which a pause or a lock prevents",
  );
}

/** Exports the cluster, removes the server from its nodes, and removes it from the server. */
export async function executeDetach(server: AdoptingServer, request: DetachRequest): Promise<void> {
  const { cluster, directory, addresses } = request;
  const { state, channel, say } = server;
  using cleanup = new DisposableStack();
  let exported = await fetchExport(channel, cluster, true);
  const credentials = await adminCredentialsOf(exported);
  await writeExport(directory, exported, { cluster, credentials });
  say(`the export is written to ${directory}`);
  if (request.checksEndpoint) await checkEndpoint(server, exported);
  let nodes = await reachNodes(exported, credentials, addresses, cleanup);
  say("every node answers without the server");
  await removeExposer(server, cluster);
  await annotate(server, cluster, ANNOTATION_CLUSTER_LOCKED);
  say("the cluster is locked");
  // Someone may have changed the cluster before the lock.
  const checked = JSON.stringify(exported);
  exported = await fetchExport(channel, cluster, true);
  if (JSON.stringify(exported) !== checked) {
    await writeExport(directory, exported, { cluster, credentials });
    nodes = await reachNodes(exported, credentials, addresses, cleanup);
  }
  // From here on, deleting the cluster resets no machine.
  await annotate(server, cluster, ANNOTATION_CLUSTER_DETACH);
  await detachNodes(server, nodes);
  // A repeated command tells by this record that a missing cluster was detached.
  writeIndex(directory, exported, { cluster, detach: true });
  await tearDownWithoutReset(state, cluster);
  await waitForRemoval(server, cluster);
}
