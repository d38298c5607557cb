// SPDX-License-Identifier: AGPL-3.0-or-later

// @tier full

import { match, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { ctl, startServerProcess, within } from "../support/server_process.ts";

const DEADLINE_MS = 300_000;

Deno.test("a server that hardly runs reports an overload and stale statuses, until it recovers", async () => {
  await using server = await startServerProcess();
  const isOverloaded = async (): Promise<boolean> => {
    const reply = await fetch(`http://127.0.0.1:${server.apiPort}/readyz`);
    strictEqual(reply.status, 200);
    return (await reply.text()).includes("overloaded");
  };
  const stall = async (): Promise<void> => {
    Deno.kill(server.pid, "SIGSTOP");
    await systemClock.sleep(3_000);
    Deno.kill(server.pid, "SIGCONT");
  };
  await within(DEADLINE_MS, "the overload is reported", () => stall().then(isOverloaded));
  // The finding comes from a status, which the server writes after `/readyz` has changed.
  await within(DEADLINE_MS, "doctor reports the overload", async () => {
    await stall();
    return (await ctl(server, "doctor", "-o", "json"))[1].includes('"ServerOverloaded"');
  });
  const [[code, list], [, explained]] = await Promise.all([
    ctl(server, "get", "clusters"),
    ctl(server, "explain"),
  ]);
  strictEqual(code, 0);
  match(list, /Warning: the server is overloaded, so its statuses may be stale/);
  strictEqual(explained.match(/Warning: the server is overloaded/g)?.length, 1);
  await within(DEADLINE_MS, "the overload has ended", async () => !await isOverloaded());
  await within(DEADLINE_MS, "doctor no longer reports the overload", async () => {
    const [, doctor] = await ctl(server, "doctor", "-o", "json");
    return doctor.includes('"findings"') && !doctor.includes("overloaded");
  });
});
