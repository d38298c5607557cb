// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** An operation that is held during its drain returns its slots and its own cordon. @module */

import { type Fixture, startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";

const SMALL = { controlPlanes: 1, workers: 2, spares: 0 };
const SOON_MS = 4 * MINUTE_MS;
const REBOOTING = 'machine: {udev: {rules: ["1"]}}';

function isCordoned(fixture: Fixture, name: string): boolean {
  return fixture.world.nodes.get(fixture.machine(name).id)?.isCordoned === true;
}

function allowDrains({ world }: Fixture): void {
  for (const node of world.nodes.values()) node.isProtected = false;
}

function countCalls(
  fixture: Fixture,
  name: string,
  action: "reboot" | "wipe" | "uncordon",
): number {
  return fixture.site.calls.to(fixture.machine(name), action).length;
}

/** Starts an operation in a cluster with hooks, and returns the worker whose drain is blocked. */
async function blockInDrain(fixture: Fixture, start: () => Promise<unknown>): Promise<string> {
  await fixture.addFailingHook("after");
  if (fixture.hooks) fixture.hooks.failing = undefined;
  fixture.blockDrain("worker-1", "worker-2");
  await start();
  const find = (): string | undefined =>
    ["worker-1", "worker-2"].find((name) => isCordoned(fixture, name));
  await fixture.site.until("a worker is cordoned", () => find() !== undefined);
  await fixture.wait(0.5);
  return find() ?? "";
}

const OPERATIONS: readonly [string, (fixture: Fixture) => Promise<unknown>, string, string][] = [
  [
    "an upgrade",
    (f) => f.ctl("cluster upgrade one --talos 1.13.10 --no-wait"),
    "one/talos",
    "reboot",
  ],
  ["a patch", (f) => f.patch("udev", REBOOTING, "--set workers --no-wait"), "one", "reboot"],
  ["a reboot", (f) => f.ctl("machine reboot worker-1 --no-wait"), "one/reboot", "reboot"],
  ["a removal", (f) => f.remove("worker-1"), "--all", "wipe"],
];

for (const [name, start, target, last] of repetitions(OPERATIONS)) {
  Deno.test(`${name} that is paused during its drain gives way, and drains again afterwards`, async () => {
    await using fixture = await startFixture(SMALL);
    const [{ site }, action] = [fixture, last === "wipe" ? "wipe" : "reboot"] as const;
    const worker = await blockInDrain(fixture, () => start(fixture));
    await fixture.ctl(`rollout pause ${target}`);
    await site.until(
      "the node is uncordoned, and the hooks have ended",
      () => !isCordoned(fixture, worker) && fixture.hooks?.isClean === true,
      SOON_MS,
    );
    allowDrains(fixture);

    if (target.includes("/")) {
      await fixture.patch("other", 'machine: {sysctls: {other: "1"}}', "--no-wait");
      const hasPatch = () => site.workers.every(({ config }) => config?.text.includes("other:"));
      await site.until("another patch reaches the workers", hasPatch, 3 * SOON_MS);
    }
    const other = worker === "worker-1" ? "worker-2" : "worker-1";
    await fixture.ctl(`machine drain ${other} --now --no-wait`);
    await site.until("another machine gets the budget", () => isCordoned(fixture, other), SOON_MS);
    await fixture.ctl(`machine uncordon ${other}`);
    site.expect("the pause holds", countCalls(fixture, worker, action) === 0);

    await fixture.ctl(`rollout resume ${target}`);
    await site.until("the node is cordoned again", () => isCordoned(fixture, worker));
    await site.until("the operation goes on", () => countCalls(fixture, worker, action) > 0);
  });
}

Deno.test("a paused upgrade makes way for a user's drain of its machine, and lifts no cordon", async () => {
  await using fixture = await startFixture(SMALL);
  const worker = await blockInDrain(
    fixture,
    () => fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait"),
  );
  await fixture.ctl(`machine out-of-service ${worker} --reason disk --power-off --no-wait`);
  await fixture.ctl("rollout pause one/talos");
  await fixture.wait(1);
  allowDrains(fixture);
  const isOff = (): boolean => fixture.machine(worker).stage === "off";
  await fixture.site.until("the machine is shut down", isOff, SOON_MS);
  fixture.site.expect("it is never uncordoned", countCalls(fixture, worker, "uncordon") === 0);
});

fullTest(
  "a pause lifts neither the cordon of a user's drain nor that of a removal after it",
  async () => {
    await using fixture = await startFixture(SMALL);
    await blockInDrain(
      fixture,
      () => fixture.ctl("machine out-of-service worker-1 --reason disk --no-wait"),
    );
    await fixture.ctl("rollout pause one");
    await fixture.wait(3);
    await fixture.ctl("rollout resume one");
    await fixture.remove("worker-1");
    await fixture.wait(2);
    await fixture.ctl("rollout pause one");
    await fixture.wait(3);
    fixture.site.expect(
      "it is never uncordoned",
      countCalls(fixture, "worker-1", "uncordon") === 0,
    );
  },
);

fullTest("a removal that is paused while its hook runs returns the budget", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.addFailingHook("after");
  const { hooks, site } = fixture;
  if (hooks) Object.assign(hooks, { failing: undefined, durationMs: MINUTE_MS });
  await fixture.remove("worker-1");
  await site.until("a hook runs", () => hooks?.created.length !== 0);
  await fixture.ctl("rollout pause one");
  await fixture.ctl("machine drain worker-2 --now --no-wait");
  await site.until("the other is drained", () => isCordoned(fixture, "worker-2"), 2 * SOON_MS);
});

fullTest(
  "a replica that stops the drain of a machine that is out of service lifts no cordon",
  async () => {
    await using fixture = await startFixture({ ...SMALL, workers: 3 });
    const { site } = fixture;
    const { workloads } = await fixture.deployApplications();
    const name = workloads.podsOf("web")[0]?.machine?.hostname ?? "";
    workloads.hasConfigMap = false;
    await fixture.ctl(`machine out-of-service ${name} --reason disk --power-off --no-wait`);
    await site.until("the drain stops", () => site.waitCodes.includes("ReplicaNotReady"));
    await fixture.wait(2);
    workloads.hasConfigMap = true;
    await site.until("the machine is shut down", () => fixture.machine(name).stage === "off");
    site.expect("it is never uncordoned", countCalls(fixture, name, "uncordon") === 0);
  },
);
