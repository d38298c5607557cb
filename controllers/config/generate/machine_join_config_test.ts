// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { fakeResource, startHarness } from "../../../lib/cosi/testing.ts";
import { DefaultJoinToken } from "../../../resources/link/join_token.ts";
import {
  GRPCTunnelConfig,
  MachineJoinConfig,
  SiderolinkAPIConfig,
} from "../../../resources/link/join_config.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { machineJoinConfigController, planMachineJoinConfig } from "./machine_join_config.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";

/** Whether the join configuration enables gRPC, given the machine's current transport. */
function goesOverGrpc(useGrpcTunnel: boolean, enabled?: boolean): boolean {
  const plan = planMachineJoinConfig(fakeResource(Machine, ID, { useGrpcTunnel }), {
    api: fakeResource(SiderolinkAPIConfig, "siderolink-config", {
      machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
      eventsPort: 8091,
      logsPort: 8092,
    }),
    usage: undefined,
    token: fakeResource(DefaultJoinToken, "default", { tokenId: "token" }),
    tunnel: enabled === undefined ? undefined : fakeResource(GRPCTunnelConfig, ID, { enabled }),
  });
  const config = plan.kind === "write" ? plan.spec.config?.config : undefined;
  return config?.includes("grpc_tunnel=true") ?? false;
}

Deno.test("planMachineJoinConfig() keeps a machine's transport unless the user selects another", () => {
  strictEqual(goesOverGrpc(false), false);
  strictEqual(goesOverGrpc(true), true);
  strictEqual(goesOverGrpc(false, true), true);
  strictEqual(goesOverGrpc(true, false), false);
});

Deno.test("an address that changed while the server was down does not wait for the resync", async () => {
  await using harness = startHarness(machineJoinConfigController(), {
    startup: { isBusy: () => true, maxMs: 3_600_000 },
  });
  const advertised = (host: string) => ({
    machineApiAdvertisedUrl: `grpc://${host}:8090`,
    eventsPort: 8091,
    logsPort: 8092,
  });
  const untilConfigMatches = (host: RegExp) =>
    harness.eventually(MachineJoinConfig, ID, ({ spec }) => match(spec.config?.config ?? "", host));
  await harness.create(SiderolinkAPIConfig, "siderolink-config", advertised("old.example.org"));
  await harness.create(DefaultJoinToken, "default", { tokenId: "token" });
  await harness.create(Machine, ID, {});
  await untilConfigMatches(/old\.example/);
  await harness.stop();
  await harness.update(SiderolinkAPIConfig, "siderolink-config", advertised("new.example.org"));
  await harness.restart();
  await untilConfigMatches(/new\.example/);
});
