// SPDX-License-Identifier: AGPL-3.0-or-later

/** Holds a server to a tenth of its core, and measures what it does under that load. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { sized } from "./figures.ts";
import { HAS_SESSION, secondsSince, showProgress, type Site } from "./fleet_site.ts";

const THROTTLED_MS = Number(Deno.env.get("BATUTA_BENCH_THROTTLE_SECONDS") ?? sized(300, 10)) * 1000;

/** The server runs for a tenth of each period. A cgroup's CPU limit has a period of 100 ms. */
const PERIOD_MS = Number(Deno.env.get("BATUTA_BENCH_THROTTLE_PERIOD_MS") ?? 3_000);
const RUNNING_SHARE = 0.1;

const API_POLL_MS = 1_000;

/** What a client saw of a throttled server. */
export interface Throttled {
  readonly sessions: number;
  readonly endedSessions: number;
  readonly slowestApiSeconds: number;
}

/** Stops and continues the server's process, and returns when it runs freely again. */
export async function throttle(site: Site): Promise<Throttled> {
  const { pid, state, apiPort } = site.server;
  const signal = AbortSignal.any([site.signal, AbortSignal.timeout(THROTTLED_MS)]);
  const connected = new Set<string>();
  let [endedSessions, slowestApiSeconds, readiness] = [0, 0, ""];
  using _ = showProgress(
    site,
    () => `${connected.size} sessions, ${endedSessions} ended, ${readiness}`,
  );
  const countSessions = async (): Promise<void> => {
    const watch = await state.watchKind(HAS_SESSION.type, { bootstrapContents: true, signal });
    for await (const events of watch) {
      for (const { type, resource, error } of events) {
        if (type === "errored") throw new Error(`The watch of sessions was cut off: ${error}`);
        const exists = type === "created" || type === "updated";
        if (exists && HAS_SESSION.holds(resource)) connected.add(resource.metadata.id);
        else if (connected.delete(resource.metadata.id)) endedSessions++;
      }
    }
  };
  const pollApi = async (): Promise<void> => {
    for (; !signal.aborted; await systemClock.sleep(API_POLL_MS, signal)) {
      const startMs = performance.now();
      const reply = await fetch(`http://127.0.0.1:${apiPort}/readyz`);
      readiness = JSON.stringify(await reply.text());
      slowestApiSeconds = Math.max(slowestApiSeconds, secondsSince(startMs));
    }
  };
  const stopAndContinue = async (): Promise<void> => {
    while (!signal.aborted) {
      Deno.kill(pid, "SIGSTOP");
      await systemClock.sleep(PERIOD_MS * (1 - RUNNING_SHARE), signal);
      Deno.kill(pid, "SIGCONT");
      await systemClock.sleep(PERIOD_MS * RUNNING_SHARE, signal);
    }
  };
  await Promise.all([countSessions(), pollApi(), stopAndContinue()]);
  return { sessions: connected.size, endedSessions, slowestApiSeconds };
}

/** How many join requests the server's present process has refused because it was behind. */
export async function countPostponedJoins({ server }: Site): Promise<number> {
  const metrics = await (await fetch(`http://127.0.0.1:${server.apiPort}/metrics`)).text();
  return Number(/reason="overload".* (\d+)$/m.exec(metrics)?.[1] ?? 0);
}
