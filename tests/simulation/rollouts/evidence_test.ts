// SPDX-License-Identifier: AGPL-3.0-or-later

/** A patch is rolled back only for a failure that it has caused, in virtual time. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { ConfigVerification } from "../../../resources/config/config_verification.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { listFaults } from "../world/health.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";
import {
  expectFinished,
  expectNoRollback,
  expectRollback,
  hasPatch,
  MARK,
  patchCanary,
  REBOOTING,
  SMALL,
  SYSCTL,
} from "./marked_patch.ts";
import { wrapPorts } from "./scenario.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";

const TIME_SERVER = `machine: {time: {servers: [ntp-${MARK}.example]}}`;
const BAD_KUBELET = `machine: {kubelet: {extraArgs: {log-flush-frequency: "${MARK}"}}}`;

async function expectFirstRemedy(fixture: Fixture, expected: RegExp): Promise<void> {
  const { output } = await fixture.runQuietly(["explain", "one", "-o", "json"]);
  const { text, problems } = JSON.parse(output);
  const { command = "", description = "" } = problems[0]?.remedies[0] ?? {};
  fixture.site.expect(`explain advises ${expected}: ${text}`, expected.test(command + description));
}

/** @param answer What a machine says about its time server. */
function answerTimeProbes(fixture: Fixture, answer: (machine: Machine) => string): Promise<void> {
  return wrapPorts(fixture, (ports) => ({
    ...ports,
    talos: {
      ...ports.talos,
      probeTime: ({ machineId }) => Promise.try(() => answer(fixture.machine(machineId))),
    },
  }));
}

fullTest("a full etcd undoes no patch, and the rollout goes on when it has room", async () => {
  await using fixture = await startFixture({ workers: 2, spares: 0 });
  await patchCanary(fixture, SYSCTL);
  fixture.powerOff("cp-2");
  fixture.fillEtcd();
  await expectNoRollback(fixture, 7);
  await expectFirstRemedy(fixture, /power|defragment/i);
  fixture.machine("cp-2").switchOn();
  await expectFinished(fixture);
});

fullTest("a policy that begins to refuse probe pods leaves a patch untested", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, world } = fixture;
  await patchCanary(fixture, SYSCTL);
  world.probePods.refusal = "denied by a policy";
  await expectNoRollback(fixture, 6);
  site.expect("the patch is held as untested", site.waitCodes.includes("ChangeUntested"));
  site.expect("it has reached one worker", site.workers.filter(hasPatch).length === 1);
});

fullTest("a CNI that starts no pod for 90 seconds after each boot undoes no patch", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, world } = fixture;
  for (const host of world.probePods.hosts) {
    let firstPodMs: number | undefined;
    host.isCniStarting = () =>
      JSON.stringify(host.documents()).includes(MARK) &&
      world.nowMs - (firstPodMs ??= world.nowMs) < 90_000;
  }
  await patchCanary(fixture, REBOOTING);
  await expectFinished(fixture);
  await expectNoRollback(fixture, 4);
  site.expect("both workers keep the patch", site.workers.every(hasPatch));
});

Deno.test("a time server that fails for all machines undoes no patch", async () => {
  await using fixture = await startFixture(SMALL);
  const { site } = fixture;
  let error = "";
  await answerTimeProbes(fixture, () => error);
  await patchCanary(fixture, TIME_SERVER);
  error = "i/o timeout";
  await expectNoRollback(fixture, 5);
  site.expect("the patch has reached one worker", site.workers.filter(hasPatch).length === 1);
  error = "";
  await expectFinished(fixture);
});

fullTest("a time server that fails only with the patch undoes it", async () => {
  await using fixture = await startFixture(SMALL);
  await answerTimeProbes(fixture, (machine) => hasPatch(machine) ? "i/o timeout" : "");
  await patchCanary(fixture, TIME_SERVER);
  await expectRollback(fixture);
});

fullTest("a probe that Talos does not answer undoes no patch", async () => {
  await using fixture = await startFixture(SMALL);
  let isLost = true;
  await answerTimeProbes(fixture, (machine) => {
    if (isLost && hasPatch(machine)) throw new CodedError("unavailable", "No answer");
    return "";
  });
  await patchCanary(fixture, TIME_SERVER);
  await expectNoRollback(fixture, 2);
  isLost = false;
  await expectFinished(fixture);
});

fullTest("one failure of a probe does not last while the machine is unreachable", async () => {
  await using fixture = await startFixture(SMALL);
  await answerTimeProbes(fixture, (machine) => {
    const isProbed = fixture.site.list(ConfigVerification).some(({ spec }) =>
      spec.probes.some(({ result }) => result === Result.FAILED)
    );
    if (!hasPatch(machine) || machine.tunnelCutUntilMs > 0) return "";
    if (isProbed) machine.tunnelCutUntilMs = fixture.world.nowMs + 2 * MINUTE_MS;
    return "a lost packet";
  });
  const canary = await patchCanary(fixture, TIME_SERVER);
  const hasNoFailure = () => fixture.site.list(HealthGateFailure).length === 0;
  await fixture.site.keeps("the patch has not failed", hasNoFailure, 4 * MINUTE_MS);
  fixture.site.expect("the tunnel was cut", canary.tunnelCutUntilMs > 0);
  await expectFinished(fixture);
});

/** The patch reaches a machine that fails, stays there, and is no suspect. */
async function expectCleared(fixture: Fixture): Promise<void> {
  const { site, world } = fixture;
  const listFailures = () =>
    site.list(HealthGateFailure).filter(({ metadata, spec }) =>
      spec.configSha256 !== "" && hasPatch(world.machine(metadata.id))
    );
  await site.until("a broken machine gets the patch", () => world.machines.some(hasPatch));
  await site.until("it still fails", () => listFailures().length > 0, 10 * MINUTE_MS);
  await expectNoRollback(fixture, 2);
  site.expect(
    "the patch is no suspect",
    listFailures().every(({ spec }) => spec.patches.length === 0),
  );
  site.expect("no other machine gets it", world.machines.filter(hasPatch).length === 1);
}

const UPGRADES = { talos: "1.13.2", kubernetes: "1.35.7" };

for (const [component, version] of repetitions(Object.entries(UPGRADES))) {
  Deno.test(`a patch is not blamed for the failure of a ${component} upgrade`, async () => {
    await using fixture = await startFixture({ workers: 1, spares: 0 });
    const { site } = fixture;
    await fixture.ctl(`cluster upgrade one --${component} ${version} --no-wait`);
    await site.until(
      "the upgrade fails",
      () => site.list(MachineObservation).some(({ spec }) => spec.failure !== undefined),
    );
    await fixture.patch("tuning", component === "talos" ? REBOOTING : SYSCTL);
    await expectCleared(fixture);
    await expectFirstRemedy(fixture, new RegExp(`rollout undo one/${component}`));
    await fixture.ctl(`rollout undo one/${component} --no-wait`);
    await site.until(
      "the cluster recovers with the patch",
      () => listFaults(fixture).length === 0 && fixture.world.machines.every(hasPatch),
    );
  });
}

fullTest(
  "a patch is not blamed for a kubelet that fails while the probes take their baseline",
  async () => {
    await using fixture = await startFixture(SMALL);
    const { site } = fixture;
    site.stepMs = 1_000;
    await site.user.patch("tuning", SYSCTL);
    const findHolder = () =>
      site.list(MachineSetSlots).flatMap(({ spec }) => spec.slots)[0]?.machine;
    await site.until("a machine gets a slot", () => findHolder() !== undefined);
    site.expect("it has not got the patch yet", !site.workers.some(hasPatch));
    fixture.crashKubelet(findHolder() ?? "");
    site.stepMs = 4_000;
    await expectCleared(fixture);
  },
);

fullTest("a patch is not blamed for a kubelet that fails during its drain", async () => {
  await using fixture = await startFixture(SMALL);
  const { site } = fixture;
  fixture.blockDrain("worker-1", "worker-2");
  await fixture.patch("tuning", REBOOTING, "--set workers");
  const machine = fixture.machine(await fixture.nextCall("cordon"));
  site.onStep.push(() => machine.components?.breakKubelet());
  await fixture.wait(1);
  for (const node of fixture.world.nodes.values()) node.isProtected = false;
  await expectCleared(fixture);
});

Deno.test("a patch that breaks the kubelet is rolled back, also if its reply is lost", async () => {
  await using fixture = await startFixture(SMALL);
  let lostUntilMs: number | undefined;
  await wrapPorts(fixture, (ports) => ({
    ...ports,
    talos: {
      ...ports.talos,
      applyConfiguration: async (...args) => {
        const result = await ports.talos.applyConfiguration(...args);
        lostUntilMs ??= fixture.world.nowMs + MINUTE_MS / 2;
        if (fixture.world.nowMs < lostUntilMs) throw new CodedError("unavailable", "No answer");
        return result;
      },
    },
  }));
  await patchCanary(fixture, BAD_KUBELET);
  await expectRollback(fixture);
});

fullTest("a patch that breaks more than a failed upgrade did is rolled back", async () => {
  await using fixture = await startFixture({ workers: 1, spares: 0 });
  const { site } = fixture;
  await fixture.ctl("cluster upgrade one --kubernetes 1.35.6 --no-wait");
  await site.until("the scheduler fails", () => site.list(HealthGateFailure).length > 0);
  await fixture.patch("tuning", BAD_KUBELET, "--set control-planes");
  await site.until("the machine gets the patch", () => site.controlPlanes.some(hasPatch));
  await expectRollback(fixture);
});

Deno.test("a control plane joins etcd after a long partition, without a reboot", async () => {
  await using fixture = await startFixture({ workers: 1, spares: 1 });
  const { site, world } = fixture;
  const joining = fixture.machine("spare-1");
  await fixture.ctl("cluster scale one --add spare-1 --set control-planes --no-wait");
  site.stepMs = 500;
  await site.until("it is a learner", () => joining.member !== undefined);
  site.stepMs = 4_000;
  joining.isolatedUntilMs = world.nowMs + 9 * MINUTE_MS;
  await site.keeps("its learner stays", () => joining.isMember, 9 * MINUTE_MS);
  await site.until("it gets a vote", () => joining.member?.isLearner === false, 2 * MINUTE_MS);
});
