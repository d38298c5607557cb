// SPDX-License-Identifier: AGPL-3.0-or-later

// KubePrism drops an upstream that refuses a few connections, and needs up to three health checks,
// 20 s apart, to use it again. A worker without another upstream becomes NotReady meanwhile.

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import { SERVER_ADDRESS } from "../../link/addresses.ts";
import {
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";

const BALANCER = { host: SERVER_ADDRESS, port: 10_000 };

Deno.test("a restarting server refuses no connection to a cluster's load balancer", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, state, startMachine } = await startSite(cleanup, 0);
  const [plane, worker] = [startMachine(), startMachine()];
  for (const { uuid } of [plane, worker]) await untilInventoried(state, uuid);
  await createCluster(state, [plane.uuid], [worker.uuid]);
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));

  const stop = cleanup.adopt(new AbortController(), (controller) => controller.abort());
  const refusals = new Set<string>();
  let accepted = 0;
  const connectRepeatedly = async (): Promise<void> => {
    while (!stop.signal.aborted) {
      const timeout = AbortSignal.timeout(200);
      try {
        (await worker.dial(BALANCER, timeout)).close();
        accepted++;
      } catch (error) {
        if (/refused/.test(formatError(error))) refusals.add(formatError(error));
      }
      await systemClock.sleep(2, stop.signal);
    }
  };
  const connecting = connectRepeatedly();
  await within(DEADLINE_MS, "the worker connects", () => accepted > 0);
  strictEqual(await server.end("SIGTERM"), 0);
  await server.start();
  const before = accepted;
  await within(DEADLINE_MS, "the worker connects again", () => accepted > before);
  stop.abort();
  await connecting;
  deepStrictEqual([...refusals], []);
});
