// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** An upgrade that meets another operation in a healthy cluster calls nobody. @module */

import { deepStrictEqual, match } from "node:assert/strict";
import { RolloutSpec_Outcome as Outcome } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { Rollout } from "../../../resources/rollout/rollout.ts";
import { fullTest } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { NEXT } from "./operations.ts";

/** Collects the codes of all waits that need a person. */
function watchCalls({ site }: Fixture): Set<string> {
  const codes = new Set<string>();
  site.onStep.push(() => {
    for (const { code } of site.callsForPerson) codes.add(code);
  });
  return codes;
}

function untilUpgraded(fixture: Fixture, name: string): Promise<void> {
  const isUpgraded = (): boolean =>
    fixture.machine(name).config !== undefined && fixture.machine(name).version === NEXT.talos;
  return fixture.site.until(`${name} is upgraded`, isUpgraded, 30 * MINUTE_MS);
}

fullTest("a Talos upgrade waits for a scale-down from three control planes to one", async () => {
  await using fixture = await startFixture({ controlPlanes: 3, workers: 1, spares: 0 });
  const codes = watchCalls(fixture);
  for (const name of ["cp-2", "cp-3"]) fixture.losses.erasable.add(fixture.machine(name).id);
  await fixture.ctl("cluster scale one --remove cp-2,cp-3 --no-wait");
  await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
  await untilUpgraded(fixture, "worker-1");
  deepStrictEqual([...codes], [], fixture.site.timeline);
});

fullTest("a Talos upgrade waits for the replacement of the only control plane", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 1 });
  const codes = watchCalls(fixture);
  fixture.losses.erasable.add(fixture.machine("cp-1").id);
  await fixture.ctl("machine replace cp-1 --with spare-1 --no-wait");
  await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
  await untilUpgraded(fixture, "worker-1");
  deepStrictEqual([...codes], [], fixture.site.timeline);
});

Deno.test("a Kubernetes upgrade pulls the images of a rebooting machine when it is back", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  const codes = watchCalls(fixture);
  await fixture.ctl("machine reboot worker-1 --no-wait");
  await fixture.nextCall("reboot");
  fixture.commandTimeoutMinutes = 20;
  await fixture.ctl(`cluster upgrade one --kubernetes ${NEXT.kubernetes}`);
  deepStrictEqual([...codes], [], fixture.site.timeline);
});

async function startWithoutWorker(): Promise<Fixture> {
  const fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  fixture.commandTimeoutMinutes = 20;
  await fixture.ctl("cluster set one --max-unavailable 2");
  await fixture.ctl("machine out-of-service worker-2 --reason fan --power-off");
  await fixture.wait(1);
  return fixture;
}

fullTest(
  "upgrades finish without a worker that is out of service, and reach it afterwards",
  async () => {
    await using fixture = await startWithoutWorker();
    const codes = watchCalls(fixture);
    await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos}`);
    await fixture.wait(0.5);
    const talos = fixture.site.list(Rollout).find(({ spec }) =>
      spec.change?.revision === NEXT.talos
    );
    deepStrictEqual(talos?.spec.outcome, Outcome.PARTIAL);
    await fixture.ctl(`cluster upgrade one --kubernetes ${NEXT.kubernetes}`);
    const worker = fixture.machine("worker-2");
    worker.switchOn();
    await fixture.ctl("machine return-to-service worker-2 --no-wait");
    await untilUpgraded(fixture, "worker-2");
    await fixture.site.until(
      "the worker has the new kubelet",
      () =>
        Object.values(worker.config?.images ?? {}).every((each) => each.endsWith(NEXT.kubernetes)),
    );
    deepStrictEqual([...codes], [], fixture.site.timeline);
  },
);

fullTest(
  "a CA rotation that waits for a machine out of service calls at its deadline",
  async () => {
    await using fixture = await startWithoutWorker();
    const { site } = fixture;
    await fixture.ctl("cluster set one --progress-deadline 5m");
    await fixture.ctl("cluster rotate one talos-ca --no-wait");
    const isCalled = (): boolean => site.waitCodes.includes("ProgressDeadlineExceeded");
    await site.until("a person is called", isCalled, 7 * MINUTE_MS);
    await fixture.wait(0.5);
    const { output } = await fixture.attempt("explain one");
    match(output, /Action required.*CA rotation made no progress.*return-to-service/s);
    fixture.machine("worker-2").switchOn();
    await fixture.ctl("machine return-to-service worker-2 --no-wait");
    await fixture.nextCall("configure");
    await site.until("the call ends", () => !isCalled(), MINUTE_MS);
  },
);

Deno.test("a pause after the drain of an upgrade uncordons the node, which is drained again later", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  const { site, world } = fixture;
  let isPaused = false;
  await site.stopServer();
  site.wrapPorts = (ports) => ({
    ...ports,
    talos: {
      ...ports.talos,
      // The pause arrives during the installation, after which the upgrade cannot be canceled.
      async replaceSystem(...args) {
        const result = await ports.talos.replaceSystem(...args);
        const isFirst = !isPaused && !fixture.machine(args[0].machineId).isControlPlane;
        isPaused ||= isFirst;
        if (isFirst) await site.user.pause();
        return result;
      },
    },
  });
  await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
  const worker = fixture.machine(await fixture.nextCall("install", "worker"));
  const node = world.nodes.get(worker.id);
  await site.until("the node is uncordoned", () => node?.isCordoned === false, 2 * MINUTE_MS);
  await site.keeps("it does not reboot", () => worker.version !== NEXT.talos, 2 * MINUTE_MS);
  await site.user.resume();
  deepStrictEqual(await fixture.nextCall("cordon"), worker.hostname);
  for (const name of ["worker-1", "worker-2"]) await untilUpgraded(fixture, name);
});

fullTest(
  "a bad patch beside an upgrade has its own reboot, so only the patch is undone",
  async () => {
    await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
    const { site } = fixture;
    const codes = watchCalls(fixture);
    await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
    await fixture.nextCall("cordon", "worker");
    await fixture.patch(
      "bad",
      'machine: {udev: {rules: ["1"]}, kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}',
      "--set workers",
    );
    await site.until("the patch is rolled back", () => codes.has("PatchRolledBack"));
    for (const name of ["worker-1", "worker-2"]) await untilUpgraded(fixture, name);
    site.expect("the upgrade is not blamed", !codes.has("TalosUpgradeFailed"));
    site.expect(
      "no worker keeps the patch",
      site.workers.every(({ config }) => !config?.text.includes("no-such-value")),
    );
  },
);

fullTest("a drain does not time out while the only control plane reboots", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  const { site, world } = fixture;
  await fixture.ctl("cluster set one --max-unavailable 2 --drain-timeout 1m");
  const codes = watchCalls(fixture);
  const [plane, worker] = [fixture.machine("cp-1"), fixture.machine("worker-1")];
  fixture.blockDrain("worker-1");
  await fixture.ctl("machine reboot worker-1 --no-wait");
  await fixture.ctl("machine reboot cp-1 --no-wait");
  await fixture.nextCall("reboot", "cp");
  await site.until("the control plane is down", () => !plane.isReachable);
  plane.cutPower(2 * MINUTE_MS);
  for (const node of world.nodes.values()) node.isProtected = false;
  site.expect("the worker is being drained", world.nodes.get(worker.id)?.isCordoned === true);
  await fixture.nextCall("reboot", "worker");
  deepStrictEqual([...codes], [], site.timeline);
});
