// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../proto/gen/omni/specs_pb.ts";
import { Fleet, verdictOf } from "./testing.ts";
import { siteCheck, wireguardCheck } from "./tunnels.ts";

const ELSEWHERE = { address: "198.51.100.1", connected: true };

function siteOf({ state }: Fleet): Promise<string> {
  return verdictOf(siteCheck(state));
}

function portOf({ state }: Fleet, ...unanswered: string[]): Promise<string> {
  return verdictOf(wireguardCheck(state, () => unanswered, [50180, 50180]));
}

Deno.test("tunnels that end together are one fault, of the server or of a network", async () => {
  const fleet = await new Fleet().put("a");
  await fleet.put("b", { cluster: "edge", address: "192.0.2.200" });
  match(await siteOf(fleet), /all machines at once.*\[ab]/);
  await fleet.put("z", ELSEWHERE);
  match(await siteOf(fleet), /all machines in 192\.0\.2\.0\/24 at once.*\[ab]/);
  await fleet.put("ab", { connected: true });
  await fleet.put("cde", { address: "[2001:db8:0:1::5]" });
  match(await siteOf(fleet), /in 2001:db8:0:1::\/64 at once.*\[cde]/);
});

Deno.test("a machine whose last event is from its boot has announced no reboot", async () => {
  const fleet = await new Fleet().put("ab");
  await fleet.put("c", { stage: Stage.BOOTING });
  match(await siteOf(fleet), /all machines at once.*\[abc]/);
});

Deno.test("machines that fail by themselves, or go down on purpose, are no lost site", async () => {
  strictEqual(await siteOf(await new Fleet().put("ab")), "passed");
  for (const stage of [Stage.INSTALLING, Stage.REBOOTING, Stage.SHUTTING_DOWN]) {
    strictEqual(await siteOf(await new Fleet().put("abc", { stage })), "passed");
  }
  const withNeighbor = await new Fleet().put("abc");
  await withNeighbor.put("d", { address: "192.0.2.8", connected: true });
  strictEqual(await siteOf(withNeighbor), "passed");
  const oneByOne = await new Fleet().put("ab");
  await oneByOne.clock.pass(3_600_000);
  strictEqual(await siteOf(await oneByOne.put("c")), "passed");
});

Deno.test("a join without a handshake names the UDP port, and the machines behind it", async () => {
  const fleet = await new Fleet().put("ab");
  await fleet.put("c", { address: "203.0.113.1" });
  await fleet.put("g", { isOverGrpc: true, connected: true });
  await fleet.put("h", { isOverGrpc: true });
  strictEqual(await portOf(fleet), "passed");
  strictEqual(await portOf(fleet, "h"), "passed");
  match(await portOf(fleet, "a"), /^machines reach .* UDP port 50180 \[abc]/);
  await fleet.put("z", ELSEWHERE);
  match(await portOf(fleet, "a"), /^a machine in 192\.0\.2\.0\/24 reaches .*\[ab]/);
  await fleet.put("y", { connected: true });
  match(await portOf(fleet, "a"), /\[a]/);
  strictEqual(await portOf(fleet, "y"), "passed");
});
