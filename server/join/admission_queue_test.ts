// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { MachineId } from "../../lib/base/ids.ts";
import { Secret } from "../../lib/base/redact.ts";
import type { IdentifiedRequest } from "./identity.ts";
import { createAdmissionQueue } from "./admission_queue.ts";

const REQUEST: IdentifiedRequest = {
  hardwareUuid: "",
  machineId: "1d4f0c6e-0000-4000-8000-000000000001" as MachineId,
  publicKey: "key",
  joinToken: new Secret("join"),
  nodeToken: new Secret(""),
  talosVersion: "v1.12.0",
  overGrpc: false,
  remoteAddress: "198.51.100.7",
};

Deno.test("a waiting machine is re-evaluated on a change, and disconnected after a timeout", async () => {
  const stop = new AbortController();
  const events: string[] = [];
  let nowMs = 0;
  const line = createAdmissionQueue({
    situation: () => nowMs < 60_000 ? "closed" : "opened",
    take: ({ publicKey }) => {
      events.push(`${publicKey} at ${nowMs}`);
      // It is refused again.
      line.add(REQUEST);
      return Promise.resolve();
    },
    dismiss: (publicKey) => {
      events.push(`${publicKey} dismissed at ${nowMs}`);
      stop.abort();
      return Promise.resolve();
    },
    clock: {
      nowMs: () => nowMs,
      sleep: (ms) => Promise.resolve(void (nowMs += ms)),
    },
  });
  line.add(REQUEST);
  line.add({ ...REQUEST, publicKey: "left" });
  line.leave("left");
  await line.run(stop.signal);
  deepStrictEqual(events, ["key at 60000", "key dismissed at 1800000"]);
});
