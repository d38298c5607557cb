// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets the user stop a long-running command with Ctrl-C.
 *
 * @module
 */

import { codeOf } from "../../lib/base/errors.ts";
import { HOST, stopSignals } from "../platform.ts";

/** Runs `work` until it ends or until a signal stops it, which is not an error. */
export async function untilInterrupted(
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const controller = new AbortController();
  const stop = (): void => controller.abort();
  const signals = stopSignals(HOST);
  for (const name of signals) Deno.addSignalListener(name, stop);
  try {
    await work(controller.signal);
  } catch (error) {
    if (!controller.signal.aborted || codeOf(error) !== "cancelled") throw error;
  } finally {
    for (const name of signals) Deno.removeSignalListener(name, stop);
  }
}
