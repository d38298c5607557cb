// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives the proxies of `proxy_bench.ts` one core, and everything else the others. @module */

import { must } from "../support/wireguard_go.ts";

const ALLOWED = /Cpus_allowed_list:\s*(\S+)/.exec(Deno.readTextFileSync("/proc/self/status"));
const [CORE, ...OTHERS] = (ALLOWED?.[1] ?? "0").split(",").flatMap((range) => {
  const [first = 0, last = first] = range.split("-").map(Number);
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
});

/** The processes that `start` spawns inherit the proxies' core, and later ones the other cores. */
export async function onProxyCore<T>(start: () => T | Promise<T>): Promise<T> {
  await must("taskset", "-cp", `${CORE}`, `${Deno.pid}`);
  try {
    return await start();
  } finally {
    await must("taskset", "-acp", OTHERS.join() || `${CORE}`, `${Deno.pid}`);
  }
}
