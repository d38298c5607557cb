// SPDX-License-Identifier: AGPL-3.0-or-later

/** Switches the machines of a moving cluster from one server to the other. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import { ClusterMoveService, type ClusterMoveSpec } from "../../../proto/gen/batuta/move_pb.ts";
import { LoadBalancerStatus } from "../../../resources/cluster/cluster_endpoint.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { mapNodes } from "../map_nodes.ts";
import { type AdoptingServer, waitUntil } from "../adoption/server.ts";

/** A move that has begun. */
export interface Move {
  readonly cluster: string;
  readonly record: ClusterMoveSpec;
}

/** The time after the end of try mode in which a late connection still counts, in ms. */
const MARGIN_MS = 10_000;

/**
 * The machines that switch together. A server that has a worker always has a control plane too,
 * because its load balancer may be the worker's endpoint. That also holds in reverse, for an abort.
 */
export function groupsOf(
  { controlPlanes, workers }: Pick<ClusterMoveSpec, "controlPlanes" | "workers">,
): string[][] {
  const [first = [], ...others] = controlPlanes.map((id) => [id]);
  return [first, workers.slice(0, 1), workers.slice(1), ...others].filter(({ length }) =>
    length > 0
  );
}

/** The groups of an abort. A machine that no server reaches is last, or it would strand the others. */
export async function returningGroupsOf(
  { controlPlanes, workers }: Pick<ClusterMoveSpec, "controlPlanes" | "workers">,
  servers: readonly State[],
): Promise<string[][]> {
  const machines = await Promise.all(servers.map((state) => findResources(state, Machine)));
  const connected = new Set(
    machines.flat().filter(({ spec }) => spec.connected).map(({ metadata }) => metadata.id),
  );
  return [true, false].flatMap((isConnected) => {
    const matches = (id: string): boolean => connected.has(id) === isConnected;
    return groupsOf({
      controlPlanes: controlPlanes.filter(matches),
      workers: workers.filter(matches),
    }).reverse();
  });
}

async function switchMachine(
  from: AdoptingServer | undefined,
  to: AdoptingServer,
  { cluster, record: { moveId } }: Move,
  machine: string,
): Promise<void> {
  const request = { cluster, moveId, machine };
  let returnedAtMs: number | undefined;
  await waitUntil(to, async () => {
    const { problem, joinUrl, joinCa } = await createClient(ClusterMoveService, to.channel).claim(
      request,
    );
    if (problem === "") return undefined;
    if (returnedAtMs !== undefined && Date.now() > returnedAtMs) {
      throw new CodedError(
        "failedPrecondition",
        `Machine ${machine} did not connect to ${
          joinUrl.split("?")[0]
        } (${problem}), and returns to its ` +
          "server; check that it reaches that machine API and its WireGuard port, and trusts the certificate",
      );
    }
    if (returnedAtMs !== undefined || joinUrl === "" || from === undefined) {
      return `machine ${machine}: ${problem}`;
    }
    const reply = await createClient(ClusterMoveService, from.channel).redirect({
      ...request,
      joinUrl,
      joinCa,
    });
    if (reply.trialMs > 0) returnedAtMs = Date.now() + reply.trialMs + MARGIN_MS;
    return `machine ${machine}: ${reply.problem || problem}`;
  });
  to.say(`machine ${machine}: connected`);
}

/** Switches the groups in turn. Without `from`, it only confirms that `to` has each machine. */
export async function switchMachines(
  from: AdoptingServer | undefined,
  to: AdoptingServer,
  move: Move,
  groups: readonly (readonly string[])[],
): Promise<void> {
  for (const group of groups) {
    await mapNodes(group, (machine) => switchMachine(from, to, move, machine));
    if (!group.some((id) => move.record.controlPlanes.includes(id))) continue;
    await waitUntil(
      to,
      async (state) =>
        (await findResource(state, LoadBalancerStatus, move.cluster))?.spec.healthy
          ? undefined
          : "the server does not reach the Kubernetes API yet",
    );
  }
}
