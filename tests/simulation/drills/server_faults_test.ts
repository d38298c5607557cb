// SPDX-License-Identifier: AGPL-3.0-or-later

// While a rebooted machine may be unable to join the server, the server reboots none.

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { ServerReason } from "../../../resources/reasons/server.ts";
import { ServerFault } from "../../../resources/system/server.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { listFaults } from "../world/health.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";

const SMALL = { controlPlanes: 1, workers: 2, spares: 0 };
const { code, message } = ServerReason.ServerNameNotResolved("batuta.example");

async function fail({ world }: Fixture, blocksJoins = true): Promise<void> {
  await putResource(world.state, ServerFault, { id: code, spec: { message, blocksJoins } });
}

function listBoots({ world }: Fixture): number[] {
  return world.machines.map(({ boots }) => boots);
}

const REBOOTING: Readonly<Record<string, (fixture: Fixture) => Promise<unknown>>> = {
  "a Talos upgrade": (fixture) => fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait"),
  "a patch that reboots": (fixture) => fixture.patch("udev", 'machine: {udev: {rules: ["1"]}}'),
};

for (const [name, start] of repetitions(Object.entries(REBOOTING))) {
  Deno.test(`${name} waits for the server's name, with no node cordoned, and then ends`, async () => {
    await using fixture = await startFixture(SMALL);
    const boots = listBoots(fixture);
    await fail(fixture);
    await start(fixture);
    await fixture.wait(10);
    deepStrictEqual([listBoots(fixture), listFaults(fixture)], [boots, []]);
    match(
      await fixture.ctl("explain one"),
      /^Action required: .*no longer resolves[^]*?Remedy 1: +Restore the DNS record/,
    );
    await removeResource(fixture.world.state, ServerFault, code);
    await fixture.wait(20);
    ok(listBoots(fixture).every((count, at) => count > (boots[at] ?? 0)));
    match(await fixture.ctl("explain one"), /^No pending/);
  });
}

fullTest(
  "the fault holds no change without a reboot, no drain, no removal and no --now",
  async () => {
    await using fixture = await startFixture({ ...SMALL, risks: { canaryReboots: false } });
    const [kept, removed] = [fixture.machine("worker-1"), fixture.machine("worker-2")];
    await fail(fixture);
    await fixture.patch("tuning", 'machine: {sysctls: {a: "1"}}', "--wait");
    await fixture.ctl("machine drain worker-1");
    await fixture.ctl("machine uncordon worker-1");
    const { boots } = kept;
    await fixture.ctl("machine reboot worker-1 --now");
    await fixture.remove("worker-2");
    await fixture.wait(8);
    deepStrictEqual([kept.config?.settings.sysctl, kept.boots - boots, removed.config], [
      1,
      1,
      undefined,
    ]);
  },
);

fullTest("a fault that keeps no machine from joining holds no upgrade", async () => {
  await using fixture = await startFixture({ ...SMALL, workers: 1 });
  await fail(fixture, false);
  await fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  await fixture.wait(15);
  deepStrictEqual(fixture.world.machines.map(({ version }) => version), ["1.13.10", "1.13.10"]);
});

Deno.test("the fault does not hold the undo that repairs a broken machine", async () => {
  await using fixture = await startFixture({ ...SMALL, workers: 1 });
  await fixture.ctl("cluster upgrade one --talos 1.13.2 --no-wait");
  await fixture.wait(20);
  await fail(fixture);
  await fixture.ctl("rollout undo one/talos");
  await fixture.wait(10);
  deepStrictEqual(listFaults(fixture), []);
});
