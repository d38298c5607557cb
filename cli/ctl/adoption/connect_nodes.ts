// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives nodes their join documents, one at a time.
 *
 * A ready node changes only while all nodes that an adoption has changed are ready, also those of an
 * earlier run. Nodes that are not ready anyway go last, so they delay no other.
 *
 * @module
 */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import {
  hasAdoptionMarker,
  withJoinDocuments,
} from "../../../talos/config/adoption/join_documents.ts";
import { readUnreadiness } from "../../../talos/node_facts.ts";
import { mapNodes } from "../map_nodes.ts";
import { type ReadNode, reconfigure } from "./nodes.ts";
import { type AdoptingServer, waitUntil } from "./server.ts";

/** A node, and the join documents that it must have. */
export interface Connection {
  readonly node: ReadNode;
  readonly join: string;
}

/** How long the first changed node and each further one must stay ready. */
const [FIRST_STABLE_MS, STABLE_MS] = [10_000, 2_000];

/** Why the server has no tunnel to a node. */
export async function whyNotConnected(state: State, { id, name }: ReadNode) {
  if ((await findResource(state, Machine, id))?.spec.connected) return undefined;
  const refusal = await findResource(state, JoinRefusal, id);
  if (refusal !== undefined) return `the server refuses ${name}: ${refusal.spec.reason}`;
  return `${name} has not connected; check that it reaches the server's machine API and WireGuard ` +
    'port, and trusts its certificate ("talosctl logs controller-runtime" shows the error)';
}

async function whyNotReady({ name, session }: ReadNode): Promise<string | undefined> {
  const reason = await readUnreadiness(session).catch((error) => {
    if (codeOf(error) === undefined) throw error;
    return formatError(error);
  });
  return reason && `${name} is not ready (${reason})`;
}

function waitForHealth(
  server: AdoptingServer,
  nodes: ReadonlySet<ReadNode>,
  stableMs: number,
): Promise<void> {
  let readySinceMs: number | undefined;
  return waitUntil(server, async () => {
    const problem = (await mapNodes([...nodes], whyNotReady)).find(Boolean);
    readySinceMs = problem === undefined ? readySinceMs ?? Date.now() : undefined;
    if (readySinceMs === undefined) {
      return `${problem}; no further node changes until it is repaired`;
    }
    return Date.now() - readySinceMs < stableMs ? "the connected nodes must stay ready" : undefined;
  });
}

/**
 * Connects the nodes in their order.
 *
 * @param others Further nodes of the cluster, which an earlier run may have changed.
 */
export async function connectNodes(
  server: AdoptingServer,
  connections: readonly Connection[],
  others: readonly ReadNode[] = [],
): Promise<void> {
  const checked = await mapNodes(
    connections,
    async (each) => ({ ...each, problem: await whyNotReady(each.node) }),
  );
  const { ready = [], unready = [] } = Object.groupBy(
    checked,
    ({ problem }) => problem ? "unready" : "ready",
  );
  const all = [...others, ...connections.map(({ node }) => node)];
  const changed = new Set(all.filter(({ config }) => hasAdoptionMarker(config)));
  for (const { node, join, problem } of [...ready, ...unready]) {
    const config = withJoinDocuments(node.config, join);
    const isGuarded = problem === undefined && config !== node.config;
    if (isGuarded) await waitForHealth(server, changed, 0);
    if (problem !== undefined) server.say(`warning: ${problem}`);
    await reconfigure(node, config);
    await waitUntil(server, (state) => whyNotConnected(state, node));
    server.say(`${node.name}: connected`);
    if (!isGuarded) continue;
    changed.add(node);
    await waitForHealth(server, changed, changed.size === 1 ? FIRST_STABLE_MS : STABLE_MS);
  }
}
