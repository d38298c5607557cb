// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../../proto/gen/batuta/recovery_pb.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import type { Remedy } from "../../../resources/reasons/remedy.ts";
import { splitWords } from "../../../soulstack/hosts/ini.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";

const LATE = "ProgressDeadlineExceeded";
const SYSCTL = 'machine: {sysctls: {a: "1"}}';
const SMALL = { controlPlanes: 1, workers: 2, spares: 0 };

interface Problem {
  readonly code: string;
  readonly severity: string;
  readonly remedies: readonly Remedy[];
}

const isLate = ({ site }: Fixture): boolean => site.waitCodes.includes(LATE);

function staysQuiet(fixture: Fixture, minutes: number): Promise<void> {
  return fixture.site.keeps("nobody is called", () => !isLate(fixture), minutes * MINUTE_MS);
}

async function callsWithin(fixture: Fixture, minutes: number): Promise<void> {
  await fixture.site.until("a person is called", () => isLate(fixture), minutes * MINUTE_MS);
  await fixture.wait(0.2);
}

async function explain(fixture: Fixture): Promise<{ text: string; problems: Problem[] }> {
  return JSON.parse((await fixture.runQuietly(["explain", "one", "-o", "json"])).output);
}

/** A cluster whose health check keeps every machine from going down. */
async function startStuck(deadline?: string): Promise<Fixture> {
  const fixture = await startFixture(SMALL);
  if (deadline) await fixture.ctl(`cluster set one --progress-deadline ${deadline}`);
  await fixture.addHealthCheck("failing");
  await fixture.wait(1);
  return fixture;
}

Deno.test("a stalled upgrade calls after 30 minutes, with its cause first, until it moves", async () => {
  await using fixture = await startStuck();
  await fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  await staysQuiet(fixture, 29);
  await callsWithin(fixture, 3);
  const { text, problems: [first] } = await explain(fixture);
  match(text, /^Action required: .*storage[^]*1\.13\.10 made no progress for 30m/);
  deepStrictEqual([first?.severity, first?.remedies[0]?.action], [
    "actionRequired",
    "fixHealthCheck",
  ]);

  await fixture.restartServer();
  await callsWithin(fixture, 1);
  ok(fixture.world.machines.every(({ version }) => version === "1.13.0"), "the check still holds");

  fixture.world.isJobFailing = false;
  await fixture.site.until("the call ends", () => !isLate(fixture), 5 * MINUTE_MS);
  const isUpgraded = () => fixture.world.machines.every(({ version }) => version === "1.13.10");
  await fixture.site.until("nothing was undone", isUpgraded);
});

const STALLS: Readonly<Record<string, (fixture: Fixture) => Promise<unknown>>> = {
  "a configuration change": (fixture) =>
    fixture.patch("udev", 'machine: {udev: {rules: ["1"]}}', "--no-wait"),
  "the requested reboot": (fixture) => fixture.ctl("cluster reboot one --no-wait"),
  "removing machines": (fixture) => fixture.remove("worker-1"),
  "draining machines": (fixture) => fixture.ctl("machine drain worker-1 --no-wait"),
  "the Kubernetes upgrade": async (fixture) => {
    await fixture.ctl("cluster upgrade one --kubernetes 1.35.1 --no-wait");
    fixture.powerOff("worker-1");
  },
  "the rotation": async (fixture) => {
    fixture.world.isJobFailing = false;
    await fixture.ctl("cluster rotate one talos-ca --no-wait");
    await fixture.nextCall("configure");
    fixture.powerOff("worker-1");
  },
  "adding machines": async (fixture) => {
    fixture.addSpare();
    await fixture.wait(1);
    await fixture.ctl("cluster scale one --add spare-1 --no-wait");
    fixture.powerOff("spare-1");
  },
  "the staged upgrade": async (fixture) => {
    fixture.powerOff("worker-1");
    await fixture.wait(3);
    await fixture.ctl("fleet patch sysctl --cluster one --file FILE --no-wait", SYSCTL);
  },
  "deleting the cluster": async (fixture) => {
    await fixture.ctl("cluster set one --deletion-protection off");
    fixture.powerOff("worker-1");
    for (const { id } of fixture.world.machines) fixture.losses.erasable.add(id);
    fixture.losses.acceptsDataLoss = fixture.losses.acceptsOutage = true;
    await fixture.ctl("cluster delete one --no-wait");
  },
};

for (const [operation, stall] of repetitions(Object.entries(STALLS))) {
  Deno.test(`${operation} calls for a person, who gets a remedy`, async () => {
    await using fixture = await startStuck("3m");
    await stall(fixture);
    await callsWithin(fixture, 10);
    const { text, problems: [first] } = await explain(fixture);
    match(text, new RegExp(`^Action required: [^]*${operation}.* made no progress for 3m`));
    ok(first?.code !== LATE && first?.remedies.length, text);
  });
}

fullTest("the deadline ends a command that waits", async () => {
  await using fixture = await startStuck("2m");
  const drain = await fixture.run(["machine", "drain", "worker-1"]);
  match(drain.output, /needs a person: .*storage/);
  await fixture.ctl("machine uncordon worker-1");
  const lines = [
    "cluster reboot one",
    "rollout status one",
    "cluster scale one --remove worker-2",
  ];
  for (const line of lines) {
    const { outcome, output } = await fixture.run(splitWords(line));
    strictEqual(outcome, "failed", output);
    match(output, /needs a person: .*storage/);
  }
});

const HOLDS: Readonly<Record<string, readonly [hold: string, release: string]>> = {
  "a pause": ["rollout pause one", "rollout resume one"],
  "the pause of the rollout": ["rollout pause one/talos", "rollout resume one/talos"],
  "a lock": ["cluster lock one", "cluster unlock one"],
};

Deno.test("a held operation calls nobody, and has its whole time again afterwards", async () => {
  await using fixture = await startStuck("2m");
  await fixture.ctl("cluster upgrade one --talos 1.13.10 --kubernetes 1.35.1 --no-wait");
  for (const [name, [hold, release]] of Object.entries(HOLDS)) {
    await callsWithin(fixture, 3);
    await fixture.ctl(hold);
    await fixture.site.until(`${name} ends the call`, () => !isLate(fixture), MINUTE_MS);
    await staysQuiet(fixture, 3);
    await fixture.ctl(release);
    await staysQuiet(fixture, 1.5);
  }
});

fullTest("a closed maintenance window calls nobody", async () => {
  await using fixture = await startStuck("2m");
  await fixture.site.user.openWindow(1_000);
  await fixture.wait(1);
  await fixture.patch("sysctl", SYSCTL, "--no-wait");
  await fixture.ctl("cluster reboot one --no-wait");
  await fixture.remove("worker-1");
  await staysQuiet(fixture, 5);
  await fixture.site.user.openWindow(60 * MINUTE_MS);
  await callsWithin(fixture, 10);
});

Deno.test("the time in which the server is down does not count", async () => {
  await using fixture = await startStuck("5m");
  await fixture.ctl("cluster reboot one --no-wait");
  await fixture.wait(1);
  await fixture.restartServer();
  await fixture.world.clock.tick(60 * MINUTE_MS);
  await staysQuiet(fixture, 3);
  await callsWithin(fixture, 3);
});

fullTest(
  "a rollout that is slow but advances calls nobody, and neither do those behind it",
  async () => {
    await using fixture = await startFixture({ ...SMALL, workers: 3 });
    await fixture.ctl("cluster set one --progress-deadline 3m");
    const { world, world: { nowMs: startMs } } = fixture;
    await fixture.ctl("cluster upgrade one --talos 1.13.10 --kubernetes 1.35.1 --no-wait");
    await fixture.patch("sysctl", SYSCTL, "--no-wait");
    fixture.site.onStep.push(() => fixture.site.expect("nobody is called", !isLate(fixture)));
    fixture.commandTimeoutMinutes = 60;
    await fixture.ctl("rollout status one");
    ok(world.nowMs - startMs > 6 * MINUTE_MS, "the rollouts outlast the deadline");
  },
);

Deno.test("a failed hook calls at once", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.addFailingHook("before");
  await fixture.ctl("cluster reboot one --no-wait");
  await fixture.wait(2);
  const { problems: [first] } = await explain(fixture);
  deepStrictEqual([first?.code, first?.severity], ["HookFailed", "actionRequired"]);
});

fullTest("a restore of etcd whose machine dies calls for a person", async () => {
  await using fixture = await startFixture({ workers: 1, spares: 0 });
  await fixture.ctl("cluster set one --progress-deadline 3m");
  fixture.losses.acceptsDataLoss = fixture.losses.acceptsOutage = true;
  for (const { id } of fixture.site.controlPlanes) fixture.losses.erasable.add(id);
  fixture.kill("cp-2", "cp-3");
  await fixture.wait(3);
  fixture.site.onStep.push(() => {
    const isWiping = fixture.site.list(EtcdRecoveryStatus)[0]?.spec.phase === Phase.WIPING;
    if (isWiping && !fixture.machine("cp-1").isSwitchedOff) fixture.powerOff("cp-1");
  });
  const { output } = await fixture.run(splitWords("cluster recover one --without cp-2,cp-3"));
  match(output, /needs a person: .*restoring etcd made no progress for 3m/);
});

fullTest(
  "the removal of a machine that a restored server cannot read calls for a person",
  async () => {
    await using fixture = await startFixture(SMALL);
    await fixture.ctl("cluster set one --progress-deadline 3m");
    const restore = fixture.backUpServer();
    fixture.kill("worker-2");
    await restore();
    await fixture.wait(2);
    await fixture.ctl("rollout resume one");
    await fixture.remove("worker-2");
    await callsWithin(fixture, 5);
  },
);

fullTest("a stopped drain calls at once", async () => {
  await using fixture = await startFixture(SMALL);
  const { workloads } = await fixture.deployApplications();
  workloads.hasConfigMap = false;
  await fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  fixture.commandTimeoutMinutes = 10;
  const { outcome, output } = await fixture.run(splitWords("rollout status one"));
  strictEqual(outcome, "failed", output);
  match(output, /needs a person: .*CreateContainerConfigError/);
  const { problems: [first] } = await explain(fixture);
  deepStrictEqual([first?.code, first?.severity], ["ReplicaNotReady", "actionRequired"]);
  ok(!isLate(fixture));
});

fullTest("the deadline ends the creation of a cluster, and names its cause", async () => {
  await using fixture = await startFixture({ ...SMALL, workers: 0, spares: 1 });
  // The first cluster has the only port of the load balancer.
  fixture.site.extraAdapters = () => ({
    balancerAddresses: { address: "fdae::1", firstPort: 10_000, lastPort: 10_000 },
  });
  await fixture.restartServer();
  await fixture.wait(0.5);
  fixture.commandTimeoutMinutes = 33;
  const { world, world: { nowMs: startMs } } = fixture;
  const { outcome, output } = await fixture.run(
    splitWords(`cluster create two --control-planes ${fixture.machine("spare-1").id} --timeout 1h`),
  );
  strictEqual(outcome, "failed", output);
  match(output, /needs a person: .*progress deadline exceeded/);
  ok(world.nowMs - startMs >= 30 * MINUTE_MS, output);
  const { output: text } = await fixture.runQuietly(["explain", "two"]);
  match(text, /^Action required: all load balancer ports[^]*made no progress for 30m/);
});

fullTest(
  "the deadline covers the last step of a Kubernetes upgrade, and names its error",
  async () => {
    await using fixture = await startFixture(SMALL);
    await fixture.ctl("cluster set one --progress-deadline 10m");
    fixture.world.rendersManifests = false;
    await fixture.ctl("cluster upgrade one --kubernetes 1.35.1 --no-wait");
    await callsWithin(fixture, 30);
    match(
      (await explain(fixture)).text,
      /^Action required: .*has not rendered them yet[^]*bootstrap manifests made no progress for 10m/,
    );
    fixture.world.rendersManifests = true;
    await fixture.site.until("the call ends", () => !isLate(fixture), 3 * MINUTE_MS);
    await staysQuiet(fixture, 15);
  },
);

fullTest("a rotation of the Talos CA ends, and leaves only the new CA", async () => {
  await using fixture = await startFixture(SMALL);
  const listTrusted = () => fixture.world.machines.map(({ config }) => config?.talosTrust.trusts);
  const [old = ""] = listTrusted();
  await fixture.ctl("cluster rotate one talos-ca");
  strictEqual(new Set(listTrusted()).size, 1);
  ok(listTrusted().every((trusted) => trusted && !trusted.includes(old)));
});

/** What each command needs to stall in a stuck cluster. */
const COMMANDS: Readonly<Record<string, (fixture: Fixture) => unknown>> = {
  "cluster upgrade one --talos 1.13.10": () => {},
  "cluster upgrade one --kubernetes 1.35.1": (fixture) => fixture.powerOff("cp-1"),
  "cluster rotate one talos-ca": (fixture) => {
    fixture.world.isJobFailing = false;
    powerOffAtFirstCall(fixture, "worker-2");
  },
  "cluster delete one": async (fixture) => {
    await fixture.ctl("cluster set one --deletion-protection off");
    fixture.powerOff("worker-1");
    for (const { id } of fixture.world.machines) fixture.losses.erasable.add(id);
    fixture.losses.acceptsDataLoss = fixture.losses.acceptsOutage = true;
  },
  "machine wipe worker-1": () => {},
};

function powerOffAtFirstCall(fixture: Fixture, name: string): void {
  const { all, all: { length } } = fixture.site.calls;
  fixture.site.onStep.push(() => {
    const wasCalled = all.slice(length).some(({ action }) => action === "configure");
    if (wasCalled && !fixture.machine(name).isSwitchedOff) fixture.powerOff(name);
  });
}

for (const [line, prepare] of repetitions(Object.entries(COMMANDS))) {
  Deno.test(`the deadline ends "${line}"`, async () => {
    await using fixture = await startStuck("3m");
    await prepare(fixture);
    fixture.commandTimeoutMinutes = 10;
    const { outcome, output } = await fixture.run(splitWords(line));
    strictEqual(outcome, "failed", output);
    match(output, /batuta: .*(progress deadline exceeded|made no progress for 3m)/);
    ok(isLate(fixture));
  });
}
