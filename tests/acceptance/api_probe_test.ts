// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { startApiProbe } from "./api_probe.ts";
import type { ProbeResults } from "./downtime.ts";

/** The answer of a kube-apiserver that stops. */
function shuttingDown(): Response {
  return new Response("apiserver is shutting down", {
    status: 503,
    headers: { "retry-after": "1" },
  });
}

/** Probes a server until one period has a retried read or an outage. */
async function probeUntilFault(answer: () => Response): Promise<ProbeResults> {
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, answer);
  const access = { server: `http://127.0.0.1:${server.addr.port}`, caPem: undefined, token: "t" };
  await using probe = startApiProbe(access, Infinity);
  for (;; await systemClock.sleep(20)) {
    const results = probe.collect();
    if (results.retried > 0 || results.outages.length > 0) return results;
  }
}

Deno.test("the probe waits for Retry-After before its retry, like client-go", async () => {
  let firstMs: number | undefined;
  const { retried, outages } = await probeUntilFault(() => {
    firstMs ??= performance.now();
    return performance.now() - firstMs < 900 ? shuttingDown() : new Response("{}");
  });
  deepStrictEqual(outages, []);
  ok(retried > 0);
});

Deno.test("a retry that fails after Retry-After is downtime", async () => {
  const { outages } = await probeUntilFault(shuttingDown);
  match(outages[0]?.error ?? "", /HTTP 503: apiserver is shutting down/);
});
