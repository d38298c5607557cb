// SPDX-License-Identifier: AGPL-3.0-or-later

/** Waits until `kubectl get nodes` has something to show. @module */

import type { Clock } from "../../lib/base/clock.ts";
import { codeOf } from "../../lib/base/errors.ts";

/** Lists the Nodes of a cluster through the server's tunnel. */
export type ListNodes = (signal: AbortSignal) => Promise<readonly { readonly isReady: boolean }[]>;

const RETRY_MS = 200;

/** The status of a cluster follows its machines, and can be ready before its Nodes are. */
export async function untilNodeIsReady(
  listNodes: ListNodes,
  clock: Pick<Clock, "sleep">,
  signal: AbortSignal,
): Promise<void> {
  while (true) {
    const nodes = await listNodes(signal).catch((error) => {
      if (codeOf(error) === undefined) throw error;
      return [];
    });
    if (nodes.some(({ isReady }) => isReady)) return;
    await clock.sleep(RETRY_MS, signal);
  }
}
