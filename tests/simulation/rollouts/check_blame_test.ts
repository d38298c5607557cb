// SPDX-License-Identifier: AGPL-3.0-or-later

/** A failed health check rolls a patch back if nothing else has changed, and makes it a suspect otherwise. @module */

import { match } from "node:assert/strict";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { fullTest } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import {
  expectFinished,
  expectNoRollback,
  expectRollback,
  hasPatch,
  isRolledBack,
  patchCanary,
  REBOOTING,
  SMALL,
  SYSCTL,
} from "./marked_patch.ts";
import { wrapPorts } from "./scenario.ts";

/** The one outcome of an uncertain failure. */
async function expectSuspected(fixture: Fixture): Promise<void> {
  const { site } = fixture;
  const { output } = await fixture.runQuietly(["explain", "one"]);
  site.expect(
    `explain names the patch, with its undo: ${output}`,
    /Undo the change of config patch "500-tuning.*\n.*rollout undo one\//.test(output),
  );
  site.expect("the patch has reached one worker", site.workers.filter(hasPatch).length === 1);
  site.expect("nothing is rolled back", !isRolledBack(fixture));
}

function untilSuspected({ site }: Fixture): Promise<void> {
  const isSuspected = (): boolean => site.waitCodes.includes("PatchSuspected");
  return site.until("the patch is a suspect", isSuspected, 10 * MINUTE_MS);
}

/** Adds a health check, which fails while the condition holds. */
async function addShopCheck(fixture: Fixture, isDown: () => boolean): Promise<void> {
  const getFromService = () =>
    Promise.resolve({ status: isDown() ? 503 : 200, text: "", isFromApiServer: false });
  await wrapPorts(fixture, (ports) => ({
    ...ports,
    kubernetes: { ...ports.kubernetes, getFromService },
  }));
  await fixture.site.user.edit(Cluster, "one", {}, {
    [SETTINGS.healthChecks.key]: "{name: shop, service: shop/web:80}",
  });
}

Deno.test("a health check that fails with another machine undoes no patch, and holds it", async () => {
  await using fixture = await startFixture({ ...SMALL, workers: 3 });
  const { site } = fixture;
  await addShopCheck(fixture, () => site.workers.some(({ stage }) => stage === "off"));
  const canary = await patchCanary(fixture, SYSCTL);
  const other = fixture.machine(site.workers.find((each) => each !== canary)?.id ?? "");
  fixture.powerOff(other.hostname);
  await expectNoRollback(fixture, 5);
  await untilSuspected(fixture);
  await expectSuspected(fixture);
  other.switchOn();
  await expectFinished(fixture);
});

fullTest("a health check that fails at the end of an earlier drain undoes no patch", async () => {
  await using fixture = await startFixture({ ...SMALL, workers: 3 });
  const { site, world } = fixture;
  const node = world.nodes.get(fixture.machine("worker-3").id);
  await addShopCheck(fixture, () => node?.pods.has("application") === false);
  fixture.blockDrain("worker-3");
  await fixture.ctl("machine drain worker-3 --no-wait");
  await fixture.wait(3);
  await patchCanary(fixture, SYSCTL);
  if (node) node.isProtected = false;
  await expectNoRollback(fixture, 4);
  site.expect("the drain has ended", node?.pods.has("application") === false);
  await untilSuspected(fixture);
  await expectSuspected(fixture);
  await fixture.ctl("machine uncordon worker-3 --no-wait");
  await expectFinished(fixture);
});

fullTest(
  "a health check that fails after the removal of another machine undoes no patch",
  async () => {
    await using fixture = await startFixture({ ...SMALL, workers: 3 });
    const { site } = fixture;
    await addShopCheck(fixture, () => site.workers.length < 3);
    await fixture.remove("worker-3");
    await patchCanary(fixture, SYSCTL);
    site.expect("the machine has not left yet", site.workers.length === 3);
    await expectNoRollback(fixture, 5);
    site.expect("the machine has left", site.workers.length === 2);
  },
);

fullTest(
  "a harmful patch behind a removal stops as a suspect, and its undo ends that",
  async () => {
    await using fixture = await startFixture({ ...SMALL, workers: 3 });
    const { site, world } = fixture;
    await addShopCheck(fixture, () => site.workers.some(hasPatch));
    fixture.blockDrain("worker-3");
    await fixture.remove("worker-3");
    await fixture.nextCall("cordon");
    await fixture.patch("tuning", REBOOTING, "--set workers");
    await fixture.wait(1);
    site.expect("the patch waits for the removal", !site.workers.some(hasPatch));
    for (const node of world.nodes.values()) node.isProtected = false;
    await untilSuspected(fixture);
    await fixture.restartServer();
    await expectNoRollback(fixture, 2);
    await expectSuspected(fixture);
    await fixture.ctl("rollout undo one/config --no-wait");
    await site.until("no worker has the patch", () => !site.workers.some(hasPatch), 10 * MINUTE_MS);
  },
);

fullTest("a Job that fails with another machine makes a patch a suspect", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, world } = fixture;
  await fixture.addHealthCheck("passing");
  const canary = await patchCanary(fixture, SYSCTL);
  fixture.powerOff(site.workers.find((each) => each !== canary)?.hostname ?? "");
  world.isJobFailing = true;
  await expectNoRollback(fixture, 4);
  await expectSuspected(fixture);
});

Deno.test("the rollback for a health check's Job waits for its drain", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.addHealthCheck("passing");
  const canary = await patchCanary(fixture, REBOOTING);
  fixture.world.isJobFailing = true;
  const node = fixture.world.nodes.get(canary.id);
  await fixture.site.until("its application is back", () => node?.pods.has("application") === true);
  fixture.blockDrain(canary.hostname);
  await expectRollback(fixture);
  await fixture.site.keeps("the machine keeps running", () => hasPatch(canary), 4 * MINUTE_MS);
  if (node) node.isProtected = false;
  await fixture.site.until("the machine loses the patch", () => !hasPatch(canary), 5 * MINUTE_MS);
});

fullTest("a health check that fails only with the patch undoes it", async () => {
  await using fixture = await startFixture(SMALL);
  await addShopCheck(fixture, () => fixture.site.workers.some(hasPatch));
  await patchCanary(fixture, SYSCTL);
  await expectRollback(fixture);
});

Deno.test("a health check that broken machines fail does not keep the undo from them", async () => {
  await using fixture = await startFixture({ ...SMALL, workers: 3 });
  const { site } = fixture;
  let isBroken = false;
  // The check notices the broken machines late: only when the first of them has lost the patch.
  const isHalfUndone = () => site.workers.some(hasPatch) && !site.workers.every(hasPatch);
  await addShopCheck(fixture, () => isBroken && isHalfUndone());
  await patchCanary(fixture, SYSCTL);
  await expectFinished(fixture);
  isBroken = true;
  site.isUnhealthy = hasPatch;
  await fixture.wait(0.5);
  await fixture.ctl("patch delete tuning --no-wait");
  await site.until(
    "all workers lose the patch",
    () => !site.workers.some(hasPatch),
    10 * MINUTE_MS,
  );
});

fullTest(
  "the command fails if an uncertain failure follows the patch of the last machine",
  async () => {
    await using fixture = await startFixture(SMALL);
    const { site, world } = fixture;
    const node = world.nodes.get(fixture.machine("worker-2").id);
    await addShopCheck(fixture, () => {
      // The drain of the other machine goes on as soon as the patch has arrived.
      if (node && site.workers.some(hasPatch)) node.isProtected = false;
      return node?.pods.has("application") === false;
    });
    fixture.blockDrain("worker-2");
    await fixture.ctl("machine drain worker-2 --no-wait");
    await fixture.wait(3);
    await fixture.refused(
      "patch create tuning --cluster one --machine worker-1 --file FILE --wait",
      SYSCTL,
    );
    await expectSuspected(fixture);
    await fixture.ctl("machine uncordon worker-2 --no-wait");
    await fixture.wait(3);
    await fixture.ctl("rollout status one --wait");
    await expectNoRollback(fixture, 1);
  },
);

Deno.test("the wait fails if an uncertain failure outlasts the fix of another machine", async () => {
  await using fixture = await startFixture(SMALL);
  const { site } = fixture;
  const [patched, broken] = [fixture.machine("worker-1"), fixture.machine("worker-2")];
  const isFixed = (): boolean => broken.config?.text.includes("repaired") === true;
  await addShopCheck(fixture, () => hasPatch(patched));
  site.isUnhealthy = (machine) => machine === broken && hasPatch(patched) && !isFixed();
  await fixture.patch("tuning", SYSCTL, "--machine worker-1");
  await site.until("the first worker gets the patch", () => hasPatch(patched));
  await fixture.wait(0.1);
  await fixture.patch("fix", "machine: {nodeLabels: {state: repaired}}", "--machine worker-2");
  fixture.commandTimeoutMinutes = 10;
  match(await fixture.refused("rollout status one"), /needs a person: .*check "shop" fails/);
  site.expect("the other worker has got its fix", isFixed());
  await expectSuspected(fixture);
  await fixture.ctl("patch delete tuning --wait");
});

Deno.test("the stalled reboot of a broken machine does not keep the rollback from it", async () => {
  await using fixture = await startFixture(SMALL);
  const { site } = fixture;
  let isBroken = false;
  const isHalfUndone = () => site.workers.some(hasPatch) && !site.workers.every(hasPatch);
  await addShopCheck(fixture, () => isBroken && isHalfUndone());
  await patchCanary(fixture, SYSCTL);
  await expectFinished(fixture);
  isBroken = true;
  site.isUnhealthy = hasPatch;
  await site.until("one worker is rolled back", isHalfUndone);
  await fixture.ctl(`machine reboot ${site.workers.find(hasPatch)?.id} --no-wait`);
  await site.until("the other loses it too", () => !site.workers.some(hasPatch), 25 * MINUTE_MS);
});
