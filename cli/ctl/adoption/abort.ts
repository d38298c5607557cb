// SPDX-License-Identifier: AGPL-3.0-or-later

/** Undoes an adoption that is not finished. Each step can be repeated. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { findResource, removeResource } from "../../../lib/cosi/typed.ts";
import { ImportedClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import { limitsOf } from "../../../resources/link/join_token_terms.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { withoutJoinDocuments } from "../../../talos/config/adoption/join_documents.ts";
import { tearDownWithoutReset } from "../cluster/detach_removal.ts";
import { withSecretRedacted } from "../join_token/join_token.ts";
import { type FoundNodes, type ReadNode, reconfigure, unreachable } from "./nodes.ts";
import { findJoinToken } from "./resources.ts";
import { deleteSecrets } from "./secrets.ts";
import { type AdoptingServer, type Target, waitForRemoval } from "./server.ts";

/** The work of an abort. */
export interface AbortPlan {
  readonly name: string;
  readonly token: string | undefined;
  /** Otherwise, secrets under this name may belong to a deleted cluster. */
  readonly hasBegun: boolean;
  /** The machines that the token admits, except those of other clusters. */
  readonly machineIds: readonly string[];
  /** The nodes that have the join documents of this adoption. */
  readonly nodes: readonly ReadNode[];
  readonly failures: readonly string[];
}

/** Finds what an adoption has changed so far. */
export async function planAbort(
  { state }: AdoptingServer,
  { nodes, failures }: FoundNodes,
  { name, cluster, members }: Target,
): Promise<AbortPlan> {
  if (nodes.length === 0) throw unreachable(failures);
  const refusal = (reason: string) =>
    new CodedError(
      "failedPrecondition",
      `Cannot abort the adoption of cluster "${name}": ${reason}`,
    );
  if (members.length > 0 && !nodes.some(({ id }) => members.includes(id))) {
    throw refusal("the server's cluster of this name has other machines; pass the right --name");
  }
  if (cluster !== undefined && !isImporting(cluster.metadata)) {
    const detach = sh`batuta ctl cluster export ${name} --to DIRECTORY --detach`;
    throw refusal(`it is finished; to hand the cluster back, run "${detach}"`);
  }
  const token = await findJoinToken(state, name);
  const admitted = (token && limitsOf(token.metadata).machines) ?? [];
  // The token of an earlier cluster of this name stays, and its machines may be in use elsewhere.
  const secret = nodes.some(({ id }) => admitted.includes(id)) ? token?.metadata.id : undefined;
  const machineIds: string[] = [];
  for (const id of secret === undefined ? [] : admitted) {
    const node = await findResource(state, MachineSetNode, id);
    if (node !== undefined && node.metadata.labels[LABEL_CLUSTER] !== name) continue;
    machineIds.push(id);
    if (failures.length > 0 || nodes.some((each) => each.id === id)) continue;
    if ((await findResource(state, Machine, id))?.spec.connected) {
      throw refusal(`machine ${id} would keep its join documents; pass all nodes with --nodes`);
    }
  }
  return {
    name,
    token: secret,
    hasBegun: cluster !== undefined || secret !== undefined,
    machineIds,
    nodes: nodes.filter(({ config }) => secret !== undefined && config.includes(secret)),
    failures,
  };
}

/**
 * Removes the cluster first, because a concurrent `cluster unlock` would finish the adoption while
 * the nodes are being restored. Deletes the join token last, because it identifies the nodes that
 * still have to be restored.
 */
export async function executeAbort(server: AdoptingServer, plan: AbortPlan): Promise<void> {
  const { state, say } = server;
  const { name, token } = plan;
  await tearDownWithoutReset(state, name);
  await waitForRemoval(server, name);
  await removeResource(state, ImportedClusterSecret, name);
  if (plan.hasBegun) await deleteSecrets(server.channel, name);
  say("the cluster is removed from the server");
  for (const node of plan.nodes) {
    await reconfigure(node, withoutJoinDocuments(node.config));
    say(`${node.name}: configuration restored`);
  }
  if (plan.failures.length > 0) throw unreachable(plan.failures);
  if (token === undefined) return;
  // A node registers again as long as it has the join documents.
  for (const id of plan.machineIds) {
    const link = await findResource(state, Link, id);
    if (link !== undefined) await state.teardownAndDestroy(link.metadata);
  }
  await withSecretRedacted(token, state.teardownAndDestroy(refOf(JoinToken, token)));
  say("the join token is deleted");
}
