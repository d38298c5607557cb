// SPDX-License-Identifier: AGPL-3.0-or-later

import { findFailure } from "./change_observation.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { strictEqual } from "node:assert/strict";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";

Deno.test("a late failure that is only reported stops a staged upgrade that began before it", async () => {
  await using harness = startHarness();
  const failure = { summary: "shop is down", detected: { seconds: 20n } };
  await harness.create(RolloutWatch, "c", { failure: { machine: "w", failure } });
  const state = await harness.state();
  strictEqual(findFailure(state, "c", 10_000), "w has failed after its health gate: shop is down");
  strictEqual(findFailure(state, "c", 30_000), undefined);
});
