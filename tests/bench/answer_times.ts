// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends trivial requests to a server from a separate process. Their latency is an upper bound on
 * how long the server's main thread was blocked.
 *
 * The parent sends the URL to poll, and receives the latencies since its previous message, in ms.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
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
