// SPDX-License-Identifier: AGPL-3.0-or-later

/** A scenario is a sequence of commands that belong together. @module */

import type { Client, Endpoint } from "../server/client.ts";
import { STEP_MS } from "../world/world.ts";

/** Commands of the user. At each `yield`, time passes and faults strike. */
export type Commands = AsyncGenerator<void, void>;

/** The two ways in which the user reaches the server. */
export interface Terminal extends Endpoint {
  readonly client: Client;
  /** Runs the real CLI, and returns its output unless it has failed. */
  ctl(args: readonly string[], file?: string): Promise<string | undefined>;
}

/** Lets time pass without new faults, until the condition holds. Returns whether it does. */
export async function waitUntil(
  site: Endpoint,
  limitMs: number,
  isReached: () => boolean = () => false,
): Promise<boolean> {
  const { world } = site;
  const endMs = world.nowMs + limitMs;
  while (!isReached() && world.nowMs < endMs && world.problems.length === 0) {
    await site.step(2 * STEP_MS);
  }
  return isReached();
}
