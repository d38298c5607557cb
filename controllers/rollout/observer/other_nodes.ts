// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells the failure of one Node from that of a whole cluster. @module */

type Nodes = readonly { readonly nodename: string; readonly ready: boolean }[];

/** Each machine of a wave asks at every observation. */
const UNREADY_NODES = new WeakMap<Nodes, ReadonlySet<string>>();

/** Whether at least half of the Nodes other than `own` are known to be ready. */
export function areOthersReady(own: string | undefined, nodes: Nodes | undefined): boolean {
  if (nodes === undefined) return false;
  const unready = UNREADY_NODES.getOrInsertComputed(
    nodes,
    () => new Set(nodes.filter(({ ready }) => !ready).map(({ nodename }) => nodename)),
  );
  if (unready.size === 0) return true;
  const others = nodes.length - Number(nodes.some(({ nodename }) => nodename === own));
  return 2 * (unready.size - Number(unready.has(own ?? ""))) <= others;
}
