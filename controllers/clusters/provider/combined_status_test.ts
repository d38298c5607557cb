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
import { LABEL_INFRA_PROVIDER_ID } from "../../../resources/labels.ts";
import { ProviderJoinConfig, SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { InfraMachineRegistration } from "../../../resources/provider/infra_machine.ts";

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

Deno.test("a machine that has joined ends the warning of the join CA for good", async () => {
  const nothing = () => Promise.resolve();
  await using harness = startHarness(combinedStatusController({
    clock: { nowMs: Date.now },
    providers: {
      enrol: (id): Promise<void> =>
        harness.update(ProviderJoinConfig, id, { hasJoinedWithCa: true }),
      dismiss: nothing,
    },
    teardown: { tearDown: nothing },
  }));
  await harness.create(SiderolinkAPIConfig, "config", { joinCa: "CA" });
  await harness.create(ProviderJoinConfig, "p", {});
  await harness.create(InfraProvider, "p", {});
  await harness.create(InfraProviderStatus, "p", { name: "Proxmox", version: "v0.4.0" });
  await harness.create(InfraProviderHealthStatus, "p", {});
  await harness.eventuallyWaits(
    "provider.CombinedStatusController",
    "p",
    ({ code }) => strictEqual(code, "ProviderLacksJoinCa"),
  );
  await harness.create(InfraMachineRegistration, "vm", {}, {
    labels: { [LABEL_INFRA_PROVIDER_ID]: "p" },
  });
  await harness.settled();
  await harness.destroy(InfraMachineRegistration, "vm");
  await harness.settled();
  const [status] = await harness.list(InfraProviderCombinedStatus);
  strictEqual(status?.spec.joinWarning, "");
});
