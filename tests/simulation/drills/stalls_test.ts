// SPDX-License-Identifier: AGPL-3.0-or-later
// Operations that stall for a cause that no check could prove, and the remedies that end them.

import { match, ok, strictEqual } from "node:assert/strict";
import { draftOf } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_REPLACE } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import type { Remedy } from "../../../resources/reasons/remedy.ts";
import { splitWords } from "../../../soulstack/hosts/ini.ts";
import { fullTest } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { listFaults } from "../world/health.ts";
import { MINUTE_MS } from "../world/site.ts";
import { addWorkloads } from "../applications/deployment.ts";
import { Pod } from "../applications/pod.ts";

/** Waits until `explain` prints a remedy whose command or description matches. */
async function awaitRemedy(fixture: Fixture, text: RegExp, minutes: number): Promise<Remedy> {
  for (let minute = 0;; minute += 2) {
    await fixture.wait(2);
    const { output } = await fixture.runQuietly(["explain", "one", "-o", "json"]);
    const problems: { remedies: Remedy[] }[] = JSON.parse(output).problems;
    const found = problems.flatMap(({ remedies }) => remedies)
      .find(({ command, description }) => text.test(command || description));
    if (found !== undefined) return found;
    fixture.site.expect(`explain prints ${text}: ${output}`, minute < minutes);
  }
}

async function follow(fixture: Fixture, { command }: Remedy): Promise<void> {
  await fixture.run(splitWords(command).slice(2));
  await fixture.site.until(
    "the cluster recovers",
    () => listFaults(fixture).length === 0,
    30 * MINUTE_MS,
  );
}

fullTest("a patch that breaks a new control plane before any canary can be undone", async () => {
  await using fixture = await startFixture({ workers: 1, spares: 1 });
  await fixture.ctl("rollout pause one");
  await fixture.patch(
    "flag",
    "cluster: {etcd: {extraArgs: {heartbeat-interval: no-such-value}}}",
    "--set control-planes --no-wait",
  );
  await fixture.ctl("cluster scale one --control-planes 4 --no-wait");
  fixture.size.controlPlanes++;
  const undo = await awaitRemedy(fixture, /rollout undo/, 20);
  await fixture.ctl("rollout resume one --no-wait");
  await follow(fixture, undo);
});

fullTest("a bad patch that reaches a broken machine can be undone after the deadline", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  await fixture.ctl("cluster set one --progress-deadline 5m");
  fixture.blockDrain("worker-1", "worker-2");
  const patch =
    'machine: {udev: {rules: ["1"]}, kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}';
  await fixture.patch("flag", patch, "--set workers");
  fixture.crashKubelet(await fixture.nextCall("cordon"));
  await fixture.wait(1);
  for (const node of fixture.world.nodes.values()) node.isProtected = false;
  await follow(fixture, await awaitRemedy(fixture, /rollout undo/, 20));
});

fullTest(
  "a rollout that a new pod with its own error has stopped goes on after the pod's fix",
  async () => {
    await using fixture = await startFixture({ controlPlanes: 1, workers: 3, spares: 0 });
    const { site } = fixture;
    fixture.losses.judgesDrains = false;
    const workloads = await addWorkloads(site, ["orphan"]);
    await fixture.wait(1.5);
    await fixture.ctl("cluster set one --drain basic --canary-drain false");
    await fixture.patch("rules", 'machine: {udev: {rules: ["1"]}}', "--set workers");
    const canary = fixture.machine(await fixture.nextCall("reboot"));
    // The replica is replaced on its node, by a pod that cannot start.
    workloads.hasConfigMap = false;
    const pod = workloads.podsOf("orphan").find(({ machine }) => machine === canary);
    ok(pod);
    workloads.pods = workloads.pods.filter((each) => each !== pod);
    const successor = new Pod(pod.owner, `${pod.name}-new`, fixture.world.nowMs);
    successor.machine = canary;
    workloads.pods.push(successor);
    await awaitRemedy(fixture, /Fix the error of the pod that is not ready/, 20);
    workloads.hasConfigMap = true;
    await site.until(
      "the rollout ends",
      () => site.workers.every(({ config }) => config?.settings.udev === 1),
    );
  },
);

Deno.test("a scale-up leaves the successor of a paused replacement alone", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 1 });
  await fixture.ctl("rollout pause --all");
  await fixture.ctl("machine replace worker-1 --with spare-1 --no-wait");
  const { outcome, output } = await fixture.run(splitWords("cluster scale one --workers 3"));
  strictEqual(outcome, "failed");
  match(output, /1 reserved for a replacement/);
});

fullTest("a replacement whose successor was taken can be canceled after the deadline", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 1 });
  await fixture.ctl("cluster set one --progress-deadline 5m");
  const { metadata, spec } = fixture.world.get(MachineSetNode, fixture.machine("worker-1").id);
  const annotations = { [ANNOTATION_REPLACE]: fixture.machine("worker-2").id };
  await fixture.world.state.update(draftOf(MachineSetNode, metadata, { spec, annotations }));
  await follow(fixture, await awaitRemedy(fixture, /machine replace .* --cancel/, 20));
  await fixture.wait(1);
  ok(!fixture.site.waitCodes.includes("ProgressDeadlineExceeded"));
});

Deno.test("explain shows that auto-repair has given up", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 3, spares: 0 });
  const spec = { repair: { after: "90s", replaceAfter: "90s" } };
  await fixture.site.user.put(ClusterMaintenance, "one", { spec });
  fixture.kill("worker-1");
  await fixture.site.until("it gives up", () => fixture.site.waitCodes.includes("RepairAbandoned"));
  await fixture.wait(0.5);
  match(
    (await fixture.runQuietly(["explain", "one"])).output,
    /repair of worker-1: it needs a person/,
  );
});
