// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stands in for the server's tunnel: direct Talos sessions, and Links whose key is the boot ID.
 *
 * In the tunnel, the key of an old boot opens no connection. Here the boot is read before each
 * connection, and each second. The connection to an endpoint outlasts the reboot of a node behind
 * it, so a session also ends when its node stops answering.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { Link } from "../../../resources/link/link.ts";
import { type NodeRoute, openNode } from "../../../talos/direct.ts";
import type { TalosSession, TalosSessions } from "../../../talos/session.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { ClusterAccess } from "../../ctl/adoption/access.ts";
import { attempt } from "../ending.ts";
import type { ApplyNode } from "../ports.ts";
import { ownAddressOf } from "./api_routes.ts";
import { readBootId } from "./boot.ts";

const POLL_MS = 1_000;
/** A node that has not answered for this long is disconnected. */
const SILENT_MS = 15_000;

/** The sessions of all nodes. */
export interface DirectSessions extends TalosSessions {
  /** Throws unless the node answers, and is in the target's boot. */
  requireBoot(target: TalosTarget): Promise<void>;
}

interface Followed {
  readonly node: ApplyNode;
  /** The first is in use. A node behind an endpoint has one for each endpoint. */
  readonly routes: NodeRoute[];
  /** Only asks for the boot. */
  probe: TalosSession | undefined;
  shared?: { readonly boot: string; readonly session: TalosSession } | undefined;
}

function routesOf({ address, live }: ApplyNode, { credentials, endpoints }: ClusterAccess) {
  const vias = live?.via === undefined ? [undefined] : [...new Set([live.via, ...endpoints])];
  return vias.map((via): NodeRoute => ({ address, via, credentials }));
}

function closeShared(followed: Followed): void {
  followed.shared?.session.channel.close();
  followed.shared = undefined;
}

function routeOf({ routes: [route] }: Followed): NodeRoute {
  if (route === undefined) throw new TypeError("A node has no route");
  return route;
}

async function readBoot(followed: Followed): Promise<string> {
  const probe = followed.probe ??= openNode(routeOf(followed));
  try {
    return await readBootId(probe);
  } catch (error) {
    if (followed.probe === probe) {
      probe.channel.close();
      followed.probe = undefined;
      const isForwarded = routeOf(followed).via !== undefined;
      // A node that is only slow keeps its session, in which an installation may run.
      if (isForwarded && codeOf(error) !== "deadlineExceeded") closeShared(followed);
      followed.routes.push(...followed.routes.splice(0, 1));
    }
    throw error;
  }
}

async function keepLink(
  state: StateCore,
  followed: Followed,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const { id, boot: first } = followed.node;
  const nodeSubnet = ownAddressOf(followed.node);
  let [boot, heardMs] = [first, clock.nowMs()];
  while (!signal.aborted) {
    const connected = Math.abs(clock.nowMs() - heardMs) < SILENT_MS;
    if (!connected) closeShared(followed);
    const spec = { nodeSubnet, nodePublicKey: boot, connected };
    await retryOnConflict(() => putResource(state, Link, { id, spec }));
    await clock.sleep(POLL_MS, signal);
    const answer = signal.aborted ? undefined : await attempt(readBoot(followed));
    if (typeof answer === "string") [boot, heardMs] = [answer, clock.nowMs()];
  }
}

/** Writes the Links, and keeps them current until the cleanup. */
export function followNodes(
  state: StateCore,
  nodes: readonly ApplyNode[],
  access: ClusterAccess,
  { clock, cleanup }: { readonly clock: Clock; readonly cleanup: AsyncDisposableStack },
): DirectSessions {
  const all = new Map(nodes.map((node): [string, Followed] => [
    node.id,
    { node, routes: routesOf(node, access), probe: undefined },
  ]));
  const find = (id: string): Followed => {
    const followed = all.get(id);
    if (followed === undefined) throw new TypeError(`The run has no machine "${id}"`);
    return followed;
  };
  const requireBoot = async ({ machineId, boot }: TalosTarget): Promise<void> => {
    if (await readBoot(find(machineId)) === boot) return;
    throw new CodedError("unavailable", "The machine has rebooted");
  };
  const openDedicated = (target: TalosTarget): TalosSession =>
    openNode(routeOf(find(target.machineId)), () => requireBoot(target));
  const stop = new AbortController();
  const loops = [...all.values()].map((each) => keepLink(state, each, clock, stop.signal));
  cleanup.defer(async () => {
    stop.abort();
    for (const followed of all.values()) {
      followed.probe?.channel.close();
      closeShared(followed);
    }
    await Promise.all(loops);
  });
  return {
    requireBoot,
    openDedicated,
    open(target) {
      const followed = find(target.machineId);
      if (followed.shared?.boot !== target.boot) closeShared(followed);
      return (followed.shared ??= { boot: target.boot, session: openDedicated(target) }).session;
    },
    close: (id) => closeShared(find(id)),
    closeAll: () => all.forEach(closeShared),
  };
}
