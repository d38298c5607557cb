// SPDX-License-Identifier: AGPL-3.0-or-later

// A server that has just started does not know yet whether a rebooted machine could join it.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { ServerFault } from "../../../resources/system/server.ts";
import { certificatesCheck } from "../../../server/self_check/certificates.ts";
import { namesChecks } from "../../../server/self_check/names.ts";
import { observeFaults } from "../../../server/self_check/rounds.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";

const UPGRADE = "cluster upgrade one --talos 1.13.10 --no-wait";

/** Runs the server's own checks. A failing lookup takes as long as a resolver's timeout. */
async function startChecked() {
  const fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  const { site, world } = fixture;
  const outside = { resolves: true, expiresMs: Infinity };
  site.extraControllers = [...site.extraControllers, "system.ServerFault"];
  site.extraAdapters = ({ signal: life }) => {
    const lookup = async (): Promise<void> => {
      await world.clock.sleep(outside.resolves ? 1_000 : 30_000, life);
      if (!outside.resolves) throw new Error("EAI_AGAIN");
    };
    const listCertificates = () => [{ port: 8090, isForMachines: true, ...outside }];
    const checks = [
      ...namesChecks(world.state, ["batuta.example"], lookup),
      certificatesCheck(world.state, listCertificates, () => world.nowMs),
    ];
    return { observeFaults: ({ signal }) => observeFaults(checks, world.clock, signal) };
  };
  await fixture.restartServer();
  await fixture.wait(0.5);
  return Object.assign(fixture, { outside });
}

function listVersions({ world }: Fixture): string[] {
  return world.machines.map(({ version }) => version);
}

const FAULTS = {
  "a name that does not resolve": [{ resolves: false }, /no longer resolves/],
  "an expired join certificate": [{ expiresMs: 0 }, /port 8090 expired/],
} as const;

for (const [name, [fault, message]] of repetitions(Object.entries(FAULTS))) {
  Deno.test(`a restart of the server does not lift the hold of ${name}`, async () => {
    await using fixture = await startChecked();
    const { site, outside } = fixture;
    Object.assign(outside, fault);
    await fixture.wait(4);
    await fixture.ctl(UPGRADE);
    await fixture.wait(1);
    const calls = site.calls.all.length;
    await fixture.restartServer();
    await fixture.wait(3);
    site.losesEphemeralResources = true;
    site.server?.crashAfter(-1);
    await fixture.wait(3);
    await site.publishCatalogue();
    deepStrictEqual(site.calls.all.slice(calls).map(({ action }) => action), []);
    match(await fixture.ctl("explain one"), message);
    Object.assign(outside, { resolves: true, expiresMs: Infinity });
    ok(await site.pass(900_000, () => listVersions(fixture).every((each) => each === "1.13.10")));
  });
}

fullTest("a healthy server goes on with an upgrade, however often it restarts", async () => {
  await using fixture = await startChecked();
  await fixture.ctl(UPGRADE);
  for (let restarts = 0; restarts < 12; restarts++) {
    await fixture.restartServer();
    await fixture.wait(0.2);
    deepStrictEqual(fixture.site.list(ServerFault), []);
    await fixture.wait(1);
  }
  deepStrictEqual(listVersions(fixture), ["1.13.10", "1.13.10"]);
  strictEqual(fixture.site.calls.all.filter(({ action }) => action === "cordon").length, 2);
});
