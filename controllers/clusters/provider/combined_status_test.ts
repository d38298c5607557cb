// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { startHarness } from "../../../lib/cosi/testing.ts";
import {
  InfraProvider,
  InfraProviderCombinedStatus,
  InfraProviderHealthStatus,
  InfraProviderStatus,
} from "../../../resources/provider/infra_provider.ts";
import { combinedStatusController } from "./combined_status.ts";

Deno.test("a provider is connected for three heartbeats, by the server's clock", async () => {
  let laterMs = 0;
  const nothing = () => Promise.resolve();
  await using harness = startHarness(combinedStatusController({
    clock: { nowMs: () => Date.now() + laterMs },
    providers: { enrol: nothing, dismiss: nothing },
    teardown: { tearDown: nothing },
  }));
  const shows = (connected: boolean) =>
    harness.eventually(
      InfraProviderCombinedStatus,
      "p",
      ({ spec }) => strictEqual(spec.health?.connected, connected),
    );
  await harness.create(InfraProvider, "p", {});
  await shows(false);
  await harness.create(InfraProviderHealthStatus, "p", { lastHeartbeatTimestamp: { seconds: 1n } });
  await shows(true);
  laterMs = 91_000;
  await harness.create(InfraProviderStatus, "p", {});
  await shows(false);
  await harness.eventuallyWaits(
    "provider.CombinedStatusController",
    "p",
    ({ code }) => match(code, /^ProviderDisconnected$/),
  );
});
