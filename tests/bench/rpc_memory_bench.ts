// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures client and server memory for idle streams and connections, and after they close.
 *
 * @module
 */

import { endChild } from "../support/child_process.ts";
import { report, sized } from "./figures.ts";
import type { Growth } from "./rpc_memory_peer.ts";

const PEER = new URL("./rpc_memory_peer.ts", import.meta.url).pathname;
const KIB = 1024;

// Limit the young generation to 1 MiB. Otherwise its one-time growth to 48 MiB would hide the 20
// MiB that 10,000 idle streams use.
const FLAGS = "--v8-flags=--expose-gc,--max-semi-space-size=1";

function start(...args: string[]): Deno.ChildProcess {
  return new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "-A", "--no-check", FLAGS, PEER, ...args],
    stdout: "piped",
    stderr: "inherit",
  }).spawn();
}

/** Measures by how many bytes each side grows with `count` more streams or sessions. */
async function grow(kind: string, count: number): Promise<Growth> {
  const server = start("server");
  const reader = server.stdout.getReader();
  try {
    const { value } = await reader.read();
    const [port = "", tlsPort = ""] = new TextDecoder().decode(value).trim().split(" ");
    const { success, stdout } = await start("client", port, tlsPort, kind, String(count)).output();
    if (!success) throw new Error(`The client ended early with ${kind}`);
    return JSON.parse(new TextDecoder().decode(stdout));
  } finally {
    await reader.cancel();
    await endChild(server, "SIGKILL");
  }
}

const KINDS = [
  { kind: "streams", name: "idle stream", count: sized(10_000, 2000) },
  { kind: "sessions", name: "idle session", count: sized(2000, 500) },
  { kind: "tls", name: "idle session with TLS", count: sized(500, 100) },
];

for (const { kind, name, count } of KINDS) {
  const { server, client } = await grow(kind, count);
  for (const [side, { rss, live }] of Object.entries({ server, client })) {
    report(`${name}, ${side}, live`, live / count / KIB, "KiB");
    report(`${name}, ${side}, RSS`, rss / count / KIB, "KiB");
  }
}

const closed = sized(10_000, 1000);
const { server, client } = await grow("churn", closed);
for (const [side, { live }] of Object.entries({ server, client })) {
  const bytes = Math.max(0, live) / closed;
  report(`session that was closed, ${side}, live`, bytes, "bytes");
}
