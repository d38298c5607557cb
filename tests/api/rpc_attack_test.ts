// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Attacks on a live server with a good client beside them: its calls succeed all the time, the process
 * lives, and no connection of an attacker stays. `rpc_attack_bench.ts` measures how long good calls wait.
 *
 * @module
 */

import assert from "node:assert/strict";
import { SERVER_ENVIRONMENT } from "../../lib/base/environment.ts";
import { type Channel, createChannel } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import type { ServerState } from "../bench/rpc_attack_server.ts";
import { ATTACKS } from "../bench/rpc_attacks.ts";
import { endChild } from "../support/child_process.ts";

const SERVER = new URL("../bench/rpc_attack_server.ts", import.meta.url).pathname;

/** The fraction of each attack that is run. It is enough to break a vulnerable server. */
const SIZE = 0.1;

/** Only a hang exceeds this timeout. */
const DEADLINE_MS = 60_000;

async function withServer(run: (port: number, good: Channel) => Promise<void>): Promise<void> {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--allow-all", "--no-check", SERVER],
    stdout: "piped",
    env: SERVER_ENVIRONMENT,
  }).spawn();
  const reader = child.stdout.getReader();
  const { value } = await reader.read();
  const port = Number(new TextDecoder().decode(value));
  const good = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: "good",
  });
  try {
    await run(port, good);
  } finally {
    good.close();
    await reader.cancel();
    await endChild(child, "SIGKILL");
  }
}

/** Makes sequential calls until the attack ends, and at least one call after that. */
async function callWhile(good: Channel, attack: Promise<void>): Promise<void> {
  let isOver = false;
  const over = attack.finally(() => isOver = true);
  const payload = crypto.getRandomValues(new Uint8Array(500));
  for (let wasOver = false; !wasOver;) {
    wasOver = isOver;
    const reply = await good.rawCall("/test.Attack/Echo", payload, { timeoutMs: DEADLINE_MS });
    assert.deepEqual(reply, payload);
  }
  await over;
}

/** Waits until only two connections are open: the good client's and that of this check. */
async function untilAlone(port: number, good: Channel): Promise<void> {
  const deadline = Date.now() + DEADLINE_MS;
  for (;;) {
    const reply = await fetch(`http://127.0.0.1:${port}/state`, {
      headers: { connection: "close" },
    });
    const { open }: ServerState = await reply.json();
    if (open <= 2) return;
    assert.ok(Date.now() < deadline, `${open} connections stay open`);
    await good.rawCall("/test.Attack/Echo", new Uint8Array(1));
  }
}

Deno.test("createRpcServer() serves good clients through any attack", async (t) => {
  await withServer(async (port, good) => {
    for (const [name, attack] of Object.entries(ATTACKS)) {
      await t.step(name, async () => {
        await callWhile(good, attack(port, SIZE));
        await untilAlone(port, good);
      });
    }
  });
});
