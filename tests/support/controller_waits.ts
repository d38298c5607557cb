// SPDX-License-Identifier: AGPL-3.0-or-later

/** Waits for a server's controllers, and says why they did not finish in time. @module */

import type { State } from "../../lib/cosi/state/state.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { listResources, within } from "./server_process.ts";

/** The waits that the controllers report now. */
async function listWaits(state: State) {
  return (await listResources(state, ControllerWait)).map(({ spec }) => spec)
    .filter(({ state }) => state !== "declined");
}

/** Like `within`, but its error lists the controllers' waits. */
export async function untilControllers(
  state: State,
  deadlineMs: number,
  what: string,
  holds: () => boolean | Promise<boolean>,
): Promise<void> {
  await within(deadlineMs, what, holds).catch(async (cause) => {
    const waits = (await listWaits(state)).map(({ itemId, code, reason }) =>
      `${itemId} ${code}: ${reason}`
    );
    throw new Error([what, ...waits].join("\n"), { cause });
  });
}
