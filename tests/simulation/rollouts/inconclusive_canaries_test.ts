// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** What follows when the first machine of a change cannot test it, in virtual time. @module */

import { type FixtureOptions, startFixture } from "../world/fixture.ts";
import { listFaults } from "../world/health.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";

const SMALL: FixtureOptions = { controlPlanes: 1, workers: 2, spares: 0 };

/** Each patch is recognized by this text in a configuration. */
const MARK = "4711";
const SYSCTL = `machine: {sysctls: {fs.aio-max-nr: "${MARK}"}}`;
const EDITED = `machine: {sysctls: {fs.aio-max-nr: "${MARK}", vm.swappiness: "1"}}`;

function hasPatch({ config }: Machine): boolean {
  return config?.text.includes(MARK) === true;
}

for (const step of repetitions(["an early edit", "an edit", "a retry"] as const)) {
  Deno.test(`${step} that repairs nothing does not leave the machines of a late failure broken`, async () => {
    await using fixture = await startFixture(SMALL);
    const { site, world } = fixture;
    await site.user.patch("tuning", SYSCTL);
    await site.until("all get the patch", () => world.machines.every(hasPatch), 10 * MINUTE_MS);
    await fixture.wait(1.5);
    site.isUnhealthy = (machine) => hasPatch(machine) && !machine.isControlPlane;
    if (step === "an early edit") await fixture.wait(0.05);
    else await site.until("the first rollback", () => !site.workers.every(hasPatch));
    const configs = site.workers.map(({ config }) => config?.text);
    if (step === "a retry") await fixture.ctl("rollout resume one/config --no-wait");
    else await site.user.patch("tuning", EDITED);
    await site.until(
      "a worker tries the patch again",
      () => site.workers.some((each, at) => hasPatch(each) && each.config?.text !== configs[at]),
      5 * MINUTE_MS,
    );
    await site.until("all workers lose it", () => !site.workers.some(hasPatch), 5 * MINUTE_MS);
    await site.keeps("they stay without it", () => !site.workers.some(hasPatch), 2 * MINUTE_MS);
  });
}

Deno.test("without the Kubernetes API, a patch waits after its first worker", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, world } = fixture;
  fixture.powerOff("cp-1");
  await fixture.wait(1);
  await site.user.patch("tuning", SYSCTL);
  await site.until("a worker gets the patch", () => site.workers.some(hasPatch));
  await site.keeps("the other lacks it", () => !site.workers.every(hasPatch), 4 * MINUTE_MS);
  fixture.machine("cp-1").switchOn();
  await site.until("all get the patch", () => world.machines.every(hasPatch), 10 * MINUTE_MS);
});

fullTest(
  "a change whose only worker has failed and left calls a person, who can approve it",
  async () => {
    await using fixture = await startFixture({ ...SMALL, workers: 1 });
    const { site } = fixture;
    await fixture.patch("tuning", SYSCTL);
    await site.until("the worker gets the patch", () => site.workers.some(hasPatch));
    fixture.kill("worker-1");
    await fixture.wait(6);
    await fixture.remove("worker-1");
    await fixture.ctl("machine release worker-1");
    await fixture.wait(2);
    site.expect("the control plane lacks the patch", !site.controlPlanes.some(hasPatch));
    const { output } = await fixture.runQuietly(["explain", "one", "-o", "json"]);
    const { text, problems: [problem] } = JSON.parse(output);
    site.expect(`a person is called: ${text}`, problem?.severity === "actionRequired");
    await fixture.ctl(/rollout approve [\w-]+/.exec(text)?.[0] ?? text);
    await site.until("the control plane gets it", () => site.controlPlanes.every(hasPatch));
    await site.until("the cluster is healthy", () => listFaults(fixture).length === 0);
  },
);

fullTest("a canary whose probe peer is removed stops no rollout", async () => {
  await using fixture = await startFixture({ ...SMALL, controlPlanes: 3 });
  const { site } = fixture;
  await fixture.patch("tuning", SYSCTL, "--set workers");
  await site.until("a worker gets the patch", () => site.workers.some(hasPatch));
  // The test of a node port has only one peer, which is the first control plane.
  fixture.kill("cp-1");
  await fixture.remove("cp-1");
  await fixture.ctl("machine release cp-1");
  await site.until("both workers get the patch", () => site.workers.every(hasPatch), 6 * MINUTE_MS);
});
