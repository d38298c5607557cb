// SPDX-License-Identifier: AGPL-3.0-or-later

/** For each kind of command that a remedy prints, an incident in which it is offered. @module */

import type { Fixture, FixtureOptions } from "../world/fixture.ts";
import type { Staging } from "./drill.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { CLUSTER, setOf } from "../world/world.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";

interface Row extends FixtureOptions {
  readonly name: string;
  /** Matches the words after `batuta ctl`. */
  readonly command: RegExp;
  readonly stage: Staging;
  /** The arguments of `explain`; the cluster by default. */
  readonly explains?: readonly string[];
  /** By default, the cluster must become healthy and meet the goals of the staging. */
  readonly isDone?: (fixture: Fixture) => boolean;
}

const NEW_TALOS = "1.13.10";

async function patch(fixture: Fixture): Promise<void> {
  await fixture.patch("cve", 'machine: {sysctls: {a: "1"}}');
  fixture.requireInTheEnd("has the patch", ({ config }) => config?.settings.sysctl === 1);
}

async function upgrade(fixture: Fixture): Promise<void> {
  await fixture.ctl(`cluster upgrade one --talos ${NEW_TALOS} --no-wait`);
  fixture.requireInTheEnd("is upgraded", ({ version }) => version === NEW_TALOS);
}

/** Runs a command, and then asks for a change. */
function after(command: string, change: Staging): Staging {
  return async (fixture) => {
    await fixture.ctl(command);
    await change(fixture);
  };
}

/** The rows of the table. */
export const COMMAND_ROWS: readonly Row[] = [{
  name: "resume a cluster",
  command: /^rollout resume [^\s/-]+$/,
  stage: after("rollout pause one", patch),
}, {
  name: "resume one rollout",
  command: /^rollout resume [\w<>]+\/[\w<>]+$/,
  async stage(fixture) {
    await upgrade(fixture);
    await fixture.wait(0.1);
    await fixture.ctl("rollout pause one/talos");
  },
}, {
  name: "unlock a cluster",
  command: /^cluster unlock \S+$/,
  async stage(fixture) {
    await upgrade(fixture);
    await fixture.ctl("cluster lock one");
  },
}, {
  name: "open a window",
  command: /^cluster window open \S+$/,
  stage: after("cluster window create one --cron '0 2 * * 0' --for 4h", patch),
}, {
  name: "include a skipped worker in a Kubernetes upgrade",
  command: /^rollout resume [\da-f-]{36}$/,
  async stage(fixture) {
    await fixture.ctl("rollout skip worker-2");
    await fixture.ctl("cluster upgrade one --kubernetes 1.35.1 --no-wait");
    fixture.requireInTheEnd(
      "is upgraded",
      ({ config }) => config?.images.kubelet?.endsWith("1.35.1") === true,
    );
  },
}, {
  name: "skip a worker that is out of service",
  command: /^rollout skip \S+$/,
  stage: after("machine out-of-service worker-1 --reason fan --power-off", upgrade),
  isDone: (fixture) => fixture.machine("worker-2").version === NEW_TALOS,
}, {
  name: "return a machine to service",
  command: /^machine return-to-service \S+$/,
  stage: after("machine out-of-service worker-1 --reason fan", upgrade),
}, {
  name: "retry a patch that was rolled back for another cause",
  command: /^rollout resume \S+\/config$/,
  async stage(fixture) {
    await patch(fixture);
    const canary = fixture.machine(await fixture.nextCall("configure"));
    fixture.crashKubelet(canary.hostname);
    await fixture.site.until(
      "the rollback",
      () => fixture.site.waitCodes.includes("PatchRolledBack"),
      900_000,
    );
    canary.cutPower(5_000);
  },
}, {
  name: "retry a Talos upgrade",
  command: /^rollout resume \S+\/talos$/,
  async stage(fixture) {
    await fixture.ctl("cluster upgrade one --talos 1.13.1 --no-wait");
    await fixture.nextCall("reboot");
  },
  isDone: ({ site }) => site.calls.all.filter(({ action }) => action === "reboot").length === 2,
}, {
  name: "cancel the reboots",
  command: /^rollout undo \S+\/reboot$/,
  async stage(fixture) {
    await fixture.ctl("machine reboot worker-1 --no-wait");
    const { id } = fixture.machine(await fixture.nextCall("reboot"));
    fixture.site.lacksNetwork = (machine) => machine.id === id;
  },
  isDone: ({ site }) => site.list(DisruptionRequest).length === 0,
}, {
  name: "continue without a hook",
  command: /^cluster set \S+ --skip-hooks \S+$/,
  async stage(fixture) {
    await fixture.addFailingHook("before");
    await fixture.ctl("machine reboot worker-1 --no-wait");
  },
  isDone: ({ site }) => site.calls.all.some(({ action }) => action === "reboot"),
}, {
  name: "continue without a workload",
  command: /^cluster set \S+ --exempt-workloads \S+$/,
  workers: 3,
  async stage(fixture) {
    const { workloads, mustAnswer } = await fixture.deployApplications();
    mustAnswer.delete("web");
    workloads.isRefused = (app, { version }) => app === "web" && version === NEW_TALOS;
    await upgrade(fixture);
  },
  isDone: ({ site }) => site.workers.every(({ version }) => version === NEW_TALOS),
}, {
  name: "cancel a removal",
  command: /^machine wipe \S+ --cancel$/,
  async stage(fixture) {
    fixture.blockDrain("worker-2");
    await fixture.ctl("cluster scale one --remove worker-2 --no-wait");
  },
}, {
  name: "force a removal",
  command: /^machine release \S+$/,
  async stage(fixture) {
    fixture.blockDrain("worker-2");
    fixture.losses.acceptsOutage = true;
    await fixture.remove("worker-2");
  },
}, {
  name: "keep the machines of a set that is too large",
  command: /^cluster scale \S+ --set \S+ --workers \S+$/,
  async stage({ site: { user, workers } }) {
    await user.put(MachineClass, "any", { spec: { matchLabels: ["omni.sidero.dev/connected"] } });
    for (const worker of workers) await user.setLock(worker, true);
    await user.edit(MachineSet, setOf(false), {
      machineAllocation: { name: "any", machineCount: 1 },
    });
  },
  isDone: ({ site }) =>
    site.list(MachineSet).some(({ spec }) => spec.machineAllocation?.machineCount === 2),
}, {
  name: "add a third control plane",
  command: /^cluster scale \S+ --control-planes \S+$/,
  controlPlanes: 2,
  workers: 1,
  async stage(fixture) {
    // The API refuses this upgrade, but a control plane can leave after it was accepted.
    await fixture.site.user.edit(Cluster, CLUSTER, { talosVersion: NEW_TALOS });
    fixture.size.controlPlanes++;
    fixture.requireInTheEnd("is upgraded", ({ version }) => version === NEW_TALOS);
  },
}, {
  name: "keep a node cordoned after a restore of the server",
  command: /^machine cordon \S+$/,
  async stage(fixture) {
    const restore = fixture.backUpServer();
    await fixture.ctl("machine drain worker-1");
    await restore();
  },
  isDone: ({ site, world }) =>
    site.list(RestoreCheck).every(({ spec }) => spec.cordoned.length === 0) &&
    world.nodes.values().some(({ isCordoned }) => isCordoned),
}, {
  name: "continue without a worker that the restored server does not know",
  command: /^cluster readopt \S+ --forget-missing$/,
  async stage(fixture) {
    const restore = fixture.backUpServer();
    await fixture.ctl("cluster scale one --add spare-1");
    fixture.kill("spare-1");
    await restore();
    await fixture.wait(6);
  },
  isDone: ({ site }) => site.list(RestoreCheck).every(({ spec }) => spec.unresolved.length === 0),
}, {
  name: "confirm an installation after a restore of the server",
  command: /^cluster readopt \S+ --install$/,
  async stage(fixture) {
    const spare = fixture.machine("spare-1");
    fixture.powerOff("spare-1");
    await fixture.site.user.add(spare, false);
    fixture.size.workers++;
    await fixture.backUpServer()();
    spare.switchOn();
  },
}, {
  name: "restore a backup after a lost quorum",
  command: /^backup restore \S+ latest/,
  controlPlanes: 3,
  workers: 1,
  async stage(fixture) {
    await fixture.ctl("backup create one");
    fixture.kill("cp-2", "cp-3");
  },
  isDone: ({ world: { etcd } }) => etcd.members.length === 1 && etcd.hasQuorum,
}, {
  name: "undo a staged patch",
  explains: ["stagedupgrade", "tuning"],
  isDone: ({ site }) =>
    site.list(ConfigPatch).every(({ metadata }) => !metadata.id.includes("tuning")),
  command: /^rollout undo fleet\/\S+$/,
  stage: (fixture) =>
    fixture.ctl(
      "fleet patch tuning --name tuning --cluster one --file FILE --no-wait",
      "machine: {kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}",
    ),
}];

/** The commands that are the first advice of a drill, or need parts that the simulation lacks. */
export const FOLLOWED_ELSEWHERE: ReadonlyMap<RegExp, string> = new Map([
  [/^rollout undo \w+\/\w+$/, "simulation/drills/changes_test.ts"],
  [/^rollout resume (--all|fleet\/\S+|\S+ --now)$/, "simulation/drills/changes_test.ts"],
  [/^rollout resume \S+ --accept-downtime /, "simulation/rollouts/neglected_cluster_test.ts"],
  [/^rollout approve \w+$/, "simulation/drills/outside_changes_test.ts"],
  [/^rollout approve source\//, "simulation/gitops/held_commits_test.ts"],
  [/^talosconfig\b/, "manual/lab_test.ts"],
  [/^rollout approve fleet\//, "simulation/gitops/sources_test.ts"],
  [/^cluster (recover|defragment) /, "simulation/drills/etcd_test.ts"],
  [/^cluster readopt \S+$/, "simulation/drills/server_test.ts"],
  [/^cluster scale \S+ --set \S+ --add /, "simulation/drills/causes_test.ts"],
  [/^cluster upgrade /, "simulation/drills/after_upgrade_test.ts"],
  [/^cluster set \S+ --reboot-anyway /, "simulation/drills/operations_test.ts"],
  [/^machine set \S+ --hostname /, "simulation/machines/renamed_node_test.ts"],
  [/^machine uncordon /, "simulation/drills/operations_test.ts"],
  [/^machine logs \S+( \S+)?$/, "manual/everyday_test.ts"],
  [
    /^machine (replace|reboot) |^machine wipe \S+( --no-wait)?$|^machine readmit \S+ --as /,
    "simulation/drills/machines_test.ts",
  ],
  [/^machine readmit \S+$/, "machines/machine_return_test.ts"],
  [/^cluster reboot /, "simulation/rollouts/progress_deadline_test.ts"],
  [
    /^backup create |^cluster set \S+ --(deletion-protection|boot-without-server) on$/,
    "server/doctor_test.ts",
  ],
  [
    /^cluster set \S+ --control-plane-endpoint server /,
    "simulation/lifecycle/independence_test.ts",
  ],
]);
