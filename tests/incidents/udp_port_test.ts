// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual, match } from "node:assert/strict";
import { ctl } from "../support/server_process.ts";
import { expectOneCause, expectRecovery, powerCycle, startRack } from "./rack.ts";

const BOTH = ["edge", "prod"];

Deno.test("two clusters behind a closed UDP port are one problem, which names the port", async () => {
  await using cleanup = new AsyncDisposableStack();
  const rack = await startRack(cleanup);
  const [, port] = /wireguard:.*?port: (\d+)/.exec(Deno.readTextFileSync(rack.server.configPath)) ??
    [];
  rack.firewall.dropsUdp = true;
  const lost = await expectOneCause(rack, "SiteUnreachable", "MachineDisconnected", BOTH);
  match(lost.text, /workloads may still be running/);
  match(lost.causes[0]?.remedies[0]?.description ?? "", /^Restore the network/);

  await powerCycle(rack.worker);
  const { causes } = await expectOneCause(
    rack,
    "WireGuardUnreachable",
    "MachineDisconnected",
    BOTH,
  );
  match(causes[0]?.reason ?? "", new RegExp(`UDP port ${port}$`));
  match(causes[0]?.remedies[0]?.description ?? "", /^Open the UDP port/);
  const [, doctor] = await ctl(rack.server, "doctor");
  rack.firewall.dropsUdp = false;
  await expectRecovery(rack);
  const found = doctor.match(/^SERIOUS .*\(\w*(?:Unreachable|Disconnected|Down)\)$/gm) ?? [];
  deepStrictEqual(found.map((line) => /WireGuardUnreachable/.test(line)), [true], doctor);
});
