// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Asks a server for nothing, again and again, from a process that does nothing else: how long the
 * answer takes is an upper bound of how long the server's main thread was held up.
 *
 * A request is the URL to ask from then on; its answer, the times since the last request, in ms.
 *
 * @module
 */

import { systemClock } from "../../base/clock.ts";
import { serveLines } from "./line_process.ts";

const PAUSE_MS = 20;

async function keepAsking(url: string, times: number[]): Promise<void> {
  for (;; await systemClock.sleep(PAUSE_MS)) {
    const startMs = performance.now();
    await (await fetch(url)).bytes();
    times.push(performance.now() - startMs);
  }
}

if (import.meta.main) {
  const times: number[] = [];
  let asking: Promise<void> | undefined;
  await serveLines((url) => {
    asking ??= keepAsking(String(url), times);
    return Promise.resolve(times.splice(0));
  });
  Deno.exit();
}
