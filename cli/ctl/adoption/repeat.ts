// SPDX-License-Identifier: AGPL-3.0-or-later

/** Repeats a finished adoption: reconnects the members without join documents, and adds new nodes. @module */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { oneLine } from "../../../lib/base/words.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { withJoinDocuments } from "../../../talos/config/adoption/join_documents.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { applyChanges } from "../plan/change_set.ts";
import type { RiskOptions } from "../plan/risks.ts";
import { type Addition, prepareAddition } from "./addition.ts";
import { readSecrets } from "./cluster_patches.ts";
import { connectNodes, whyNotConnected } from "./connect_nodes.ts";
import { mapNodes } from "../map_nodes.ts";
import { type FoundNodes, problemOf, type ReadNode } from "./nodes.ts";
import { joinDocumentsOf, type TunnelOptions, whyRefused } from "./prepare.ts";
import { writeJoinToken } from "./resources.ts";
import { writeSecrets } from "./secrets.ts";
import type { AdoptingServer, Target } from "./server.ts";
import { inConnectionOrder } from "./steps.ts";

/** The work that a repeated adoption finds. */
export interface Repetition {
  readonly reconnections: ReadNode[];
  readonly additions: Addition[];
  readonly unchanged: ReadNode[];
  /** The plan. */
  readonly lines: string[];
  /** The nodes that need a change and cannot get it. They delay no other node. */
  readonly refusals: string[];
}

function serverIn(config: string): string | undefined {
  const link = parseDocuments(config).find(({ kind }) => kind === "SideroLinkConfig");
  return link && String(link.value.apiUrl).replace(/\/?\?.*/, "");
}

/** The server notices a lost tunnel only after minutes, so a missing document counts at once. */
function hasLostJoin(node: ReadNode, join: string, isConnected: boolean): boolean {
  const server = serverIn(node.config);
  if (!isConnected) return server !== serverIn(join);
  return server === undefined && !node.cmdline?.includes("siderolink.api=");
}

async function checkNode(node: ReadNode, found: FoundNodes, join: string): Promise<void> {
  const hasTwin = found.nodes.some((other) => other !== node && other.id === node.id);
  const problem = hasTwin ? `shares the UUID ${node.id} with another node` : problemOf(node);
  const reason = problem
    ? `it ${problem}`
    : await whyRefused(node, withJoinDocuments(node.config, join));
  if (reason !== undefined) throw new CodedError("failedPrecondition", reason);
}

/** @throws CodedError `failedPrecondition` for an unconfirmed wipe or change of the server. */
async function planReconnection(
  state: State,
  { id, name, address, config }: ReadNode,
  isUnattended: boolean,
): Promise<string> {
  const isLeaving = (await findResource(state, MachineSetNode, id))?.metadata.phase !== "running";
  const otherServer = serverIn(config);
  const change = otherServer === undefined
    ? "has lost its join documents, and gets them back"
    : `has join documents for ${oneLine(otherServer)}, and gets those of this server`;
  const effect = isLeaving
    ? "its removal then continues, and wipes it"
    : "the server reports any other change as drift";
  const needsConfirmation = isLeaving || otherServer !== undefined;
  if (needsConfirmation && isUnattended) {
    throw new CodedError("failedPrecondition", `it ${change}; ${effect}; add --yes to confirm`);
  }
  return `${name} (${address}) ${change}; ${effect}`;
}

/** Compares the nodes with the server's records. It changes nothing. */
export async function planRepetition(
  server: AdoptingServer,
  found: FoundNodes,
  { name, members: ids, cluster }: Target & { readonly cluster: Resource<typeof Cluster> },
  { isUnattended }: { readonly isUnattended: boolean },
): Promise<Repetition> {
  const { state, channel } = server;
  const join = await joinDocumentsOf(state, "dry-run", {});
  const members = found.nodes.filter(({ id }) => ids.includes(id));
  const lines = found.failures.map((failure) => `not checked: ${failure}`);
  const plan: Repetition = { reconnections: [], additions: [], unchanged: [], refusals: [], lines };
  let secrets: Map<string, string> | undefined;
  for (const node of found.nodes) {
    const machine = members.includes(node)
      ? await findResource(state, Machine, node.id)
      : undefined;
    if (machine !== undefined && !hasLostJoin(node, join, machine.spec.connected)) {
      plan.unchanged.push(node);
      const problem = await whyNotConnected(state, node);
      if (problem !== undefined) lines.push(oneLine(`warning: ${problem}`));
      continue;
    }
    try {
      await checkNode(node, found, join);
      if (machine !== undefined) {
        lines.push(await planReconnection(state, node, isUnattended));
        plan.reconnections.push(node);
        continue;
      }
      if (isUnattended) {
        throw new CodedError(
          "failedPrecondition",
          "it is new, and may be upgraded and rebooted once it has joined; add --yes to confirm",
        );
      }
      secrets ??= await readSecrets(channel, name, members);
      const addition = await prepareAddition({ ...server, cluster, members, secrets }, node, join);
      plan.additions.push(addition);
      lines.push(addition.text);
    } catch (error) {
      if (codeOf(error) !== "failedPrecondition") throw error;
      plan.refusals.push(oneLine(`Cannot connect ${node.name}: ${formatError(error)}`));
    }
  }
  if (plan.additions.length > 0) {
    const { talosVersion, kubernetesVersion } = cluster.spec;
    lines.push(
      `New machines then follow the cluster: Talos ${talosVersion}, Kubernetes ${kubernetesVersion}, its extensions and settings.`,
      "A difference rolls out like any change, and may reboot them.",
    );
  }
  return plan;
}

/** Stores the new machines before they connect, so that no machine class takes them. */
export async function executeRepetition(
  server: AdoptingServer,
  { name, members }: Target,
  { reconnections, additions, unchanged }: Repetition,
  options: TunnelOptions & RiskOptions,
): Promise<void> {
  const { state, channel } = server;
  const nodes = inConnectionOrder([...reconnections, ...additions.map(({ node }) => node)]);
  const ids = new Set([...members, ...nodes.map(({ id }) => id)]);
  const token = await writeJoinToken(state, { name, machines: [...ids].map((id) => ({ id })) });
  for (const { secrets, changes } of additions) {
    await writeSecrets(channel, name, secrets);
    await applyChanges(channel, changes, options);
  }
  const connections = await mapNodes(nodes, async (node) => {
    const hadTunnel = (await findResource(state, Machine, node.id))?.spec.useGrpcTunnel === true;
    return {
      node,
      join: await joinDocumentsOf(state, token, { grpcTunnel: options.grpcTunnel ?? hadTunnel }),
    };
  });
  await connectNodes(server, connections, unchanged);
}
