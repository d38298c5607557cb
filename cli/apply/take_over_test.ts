// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { FAILED_MS } from "../../controllers/safety/timers.ts";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { ProbeSchema } from "../../proto/gen/batuta/verification_pb.ts";
import type { Rollout } from "./rollout.ts";
import { findFailedProbe } from "./take_over.ts";

Deno.test("probes that cannot run are awaited, and then count as failed", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = cleanup.adopt(await openState({ store: openMemoryStore() }), (it) => it.close());
  const [clock, { signal }] = [virtualClock(0), new AbortController()];
  const run: Partial<Rollout> = { state, clock, signal, interrupts: () => 0 };
  const failure = await clock.until(findFailedProbe(run as Rollout, "w1", [create(ProbeSchema)]));
  assert.match(failure, /its probes cannot run, because its Node is unknown/);
  assert.ok(clock.nowMs() >= FAILED_MS);
});
