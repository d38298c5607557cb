// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { StrangerRefusal } from "../../resources/link/admission.ts";
import { JoinReason } from "../../resources/reasons/join.ts";
import { createJoinRefusals } from "./refusals.ts";

Deno.test("unauthenticated refusals are kept for 20 addresses for an hour, however many ask", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  let nowMs = 1_000;
  const refusals = createJoinRefusals(state, { ...systemClock, nowMs: () => nowMs });
  const shown = () => state.snapshot(StrangerRefusal).map(({ metadata }) => metadata);
  const ask = (host: number) =>
    refusals.recordUnauthenticated(JoinReason.JoinTokenInvalid("wrong"), `192.0.2.${host}`);
  const hosts = Array.from({ length: 100 }, (_, host) => host);
  await Promise.all(hosts.map(ask));
  for (const host of [...hosts, ...hosts]) await ask(host);
  deepStrictEqual(shown().map(({ version }) => version), Array(20).fill(1));
  nowMs += 10_000;
  await ask(200);
  strictEqual(shown().length, 20);
  ok(shown().some(({ id }) => id === "192.0.2.200"));
  nowMs += 3_600_000;
  await refusals.expire();
  deepStrictEqual(shown(), []);
  await state.close();
});
