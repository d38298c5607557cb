// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Runs `--now` and the verbs on staged upgrades through the real CLI, and judges by the machines. @module */

import { doesNotMatch, match } from "node:assert/strict";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { hasOtherPatch, OTHER_PATCH } from "../rollouts/interruptions.ts";
import { NEXT } from "../rollouts/operations.ts";
import type { Machine } from "../world/machine.ts";

const URGENT = 'machine: {sysctls: {a: "1"}}';
const BAD_KUBELET = "machine: {kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}";
const CLOSE_WINDOW = "cluster window create one --cron '0 0 1 6 *' --for 1h";
const STAGE_UPGRADE = `fleet upgrade --name up --cluster one --talos ${NEXT.talos} --no-wait`;
const STAGE_PATCH = "fleet patch cve --name cve --cluster one --file FILE --soak 0";
const MACHINES = 3;
/** A rollout that is not held reaches its next machine within this time. */
const HELD_MINUTES = 4;

const isPatched = ({ config }: Machine): boolean => config?.settings.sysctl === 1;
const isUpgraded = ({ version }: Machine): boolean => version === NEXT.talos;
const hasNextKubernetes = ({ config }: Machine): boolean =>
  Object.values(config?.images ?? {}).some((image) => image.endsWith(NEXT.kubernetes));

function scenario(name: string, run: (fixture: Fixture) => Promise<void>): void {
  Deno.test(name, async () => {
    await using fixture = await startFixture({
      controlPlanes: 1,
      workers: MACHINES - 1,
      spares: 0,
    });
    fixture.commandTimeoutMinutes = 30;
    await fixture.wait(0.5);
    await run(fixture);
    if (Deno.env.has("BATUTA_TIMELINE")) console.log(fixture.site.timeline);
  });
}

function expectCount(
  { site, world }: Fixture,
  count: number,
  test: (machine: Machine) => boolean,
): void {
  const { length } = world.machines.filter(test);
  site.expect(`${test.name} holds for ${count} machines, not ${length}`, length === count);
}

async function expectOtherPatchWaits(fixture: Fixture): Promise<void> {
  const { site, world } = fixture;
  await fixture.wait(HELD_MINUTES);
  site.expect("the other patch waits", !world.machines.some((each) => hasOtherPatch(site, each)));
}

scenario(
  "patch --now passes the window, a waiting upgrade and a waiting patch",
  async (fixture) => {
    await fixture.ctl(CLOSE_WINDOW);
    await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
    await fixture.patch("other", OTHER_PATCH, "--no-wait");
    const output = await fixture.ctl(
      "patch create cve --cluster one --file FILE --now --wait",
      URGENT,
    );
    doesNotMatch(output, /Rolling out .*other/);
    doesNotMatch(output, /will wait/);
    match(output, /the change is rolled out in cluster one; still held: /);
    expectCount(fixture, MACHINES, isPatched);
    await fixture.ctl("patch delete cve --cluster one --now --wait");
    expectCount(fixture, 0, isPatched);
    await expectOtherPatchWaits(fixture);
    expectCount(fixture, 0, isUpgraded);
  },
);

for (
  const flags of [
    `--talos ${NEXT.talos}`,
    `--kubernetes ${NEXT.kubernetes}`,
    `--talos ${NEXT.talos} --kubernetes ${NEXT.kubernetes}`,
  ]
) {
  scenario(`cluster upgrade ${flags} --now passes the window alone`, async (fixture) => {
    await fixture.ctl(CLOSE_WINDOW);
    await fixture.patch("other", OTHER_PATCH, "--no-wait");
    if (flags.includes("--kubernetes")) {
      // The command would wait for the bootstrap manifests, which are not simulated.
      await fixture.ctl(`cluster upgrade one ${flags} --now --no-wait`);
      await fixture.site.until(
        "Kubernetes is upgraded",
        () => fixture.world.machines.every(hasNextKubernetes),
      );
    } else await fixture.ctl(`cluster upgrade one ${flags} --now`);
    expectCount(fixture, flags.includes("--talos") ? MACHINES : 0, isUpgraded);
    expectCount(fixture, flags.includes("--kubernetes") ? MACHINES : 0, hasNextKubernetes);
    await expectOtherPatchWaits(fixture);
  });
}

scenario(
  "fleet patch --now passes the window, waiting upgrades and a waiting patch",
  async (fixture) => {
    await fixture.ctl(CLOSE_WINDOW);
    await fixture.ctl(STAGE_UPGRADE);
    await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
    await fixture.patch("other", OTHER_PATCH, "--no-wait");
    await fixture.wait(1);
    await fixture.ctl(`${STAGE_PATCH} --now --wait`, URGENT);
    expectCount(fixture, MACHINES, isPatched);
    await expectOtherPatchWaits(fixture);
    expectCount(fixture, 0, isUpgraded);

    await fixture.ctl("rollout pause --all --reason outage --wait");
    await fixture.ctl("cluster window open");
    const released = await fixture.ctl("rollout resume --all --dry-run");
    for (const name of [`the Talos upgrade to ${NEXT.talos}`, "patch other", "staged upgrade up"]) {
      match(released, new RegExp(`Releases ${name} `));
    }
  },
);

scenario(
  "fleet patch --now waits for a pause, and stops at a canary that fails",
  async (fixture) => {
    const { site, world } = fixture;
    await fixture.ctl(CLOSE_WINDOW);
    doesNotMatch(await fixture.ctl("rollout pause one"), /Warnings/);
    await fixture.ctl(`${STAGE_PATCH} --now --no-wait`, BAD_KUBELET);
    const wasCalled = (machine: Machine): boolean =>
      site.calls.all.some((call) => call.machine === machine);
    await fixture.wait(HELD_MINUTES);
    expectCount(fixture, 0, wasCalled);
    await fixture.ctl("rollout resume one --no-wait");
    await fixture.wait(3 * HELD_MINUTES);
    await fixture.ctl("rollout undo fleet/cve --soak 0 --wait");
    expectCount(fixture, 1, wasCalled);
    site.expect("the canary is healthy", world.machines.every(({ isReady }) => isReady));
  },
);

scenario("a staged patch is paused, resumed and undone as fleet/NAME", async (fixture) => {
  await fixture.ctl(`${STAGE_PATCH} --no-wait`, URGENT);
  await fixture.nextCall("configure");
  match(
    await fixture.ctl("rollout pause fleet/cve --for 2h --reason sale"),
    /is paused by .* until \S+: sale/,
  );
  await fixture.ctl("rollout pause fleet/cve --wait");
  match(await fixture.ctl("rollout pause fleet/cve --for 1m"), /lasts until you resume it/);
  await fixture.ctl("rollout resume fleet/cve --dry-run");
  await fixture.wait(HELD_MINUTES);
  expectCount(fixture, 1, isPatched);
  await fixture.ctl("rollout resume fleet/cve --wait");
  expectCount(fixture, MACHINES, isPatched);
  await fixture.ctl("rollout undo fleet/cve --soak 0 --wait");
  expectCount(fixture, 0, isPatched);
});

scenario("a staged upgrade is undone as fleet/NAME", async (fixture) => {
  await fixture.ctl(STAGE_UPGRADE);
  await fixture.nextCall("reboot");
  await fixture.ctl("rollout pause fleet/up --wait");
  await fixture.ctl("rollout undo fleet/up --dry-run");
  await fixture.wait(HELD_MINUTES);
  expectCount(fixture, 1, isUpgraded);
  await fixture.ctl("rollout undo fleet/up --wait");
  expectCount(fixture, 0, isUpgraded);
});

for (const target of ["fleet/up", "fleet/up/one", "one"]) {
  scenario(`a waiting staged upgrade never starts after "skip ${target}"`, async (fixture) => {
    await fixture.ctl(CLOSE_WINDOW);
    await fixture.ctl(STAGE_UPGRADE);
    await fixture.ctl(`rollout skip ${target}`);
    await fixture.ctl("cluster window open");
    await fixture.wait(HELD_MINUTES);
    expectCount(fixture, 0, isUpgraded);
  });
}
