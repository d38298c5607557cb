// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The simulation `restore`. A schedule keeps a single backup. The user then restores it in place,
 * recovers from a member, or restores onto a new control plane. Machines reboot and the server
 * crashes at any step. In the end all control planes must be in one etcd with the expected data.
 *
 * @module
 */

import { peekResource, removeResource } from "../../../lib/cosi/typed.ts";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../../proto/gen/batuta/recovery_pb.ts";
import { EtcdRecovery, EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import type { SimulationResult } from "../simulation.ts";
import { BOOTSTRAP, LAYOUT, startCluster } from "../world/cluster.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";
import { CLUSTER, setOf } from "../world/world.ts";
import {
  judgeJoins,
  judgeRestore,
  KUBELET_RESTART,
  withArchiveFaults,
  withDiskFaults,
} from "./oracle.ts";

const REST_MS = 30 * MINUTE_MS;

/** The content of etcd before its first backup, and after it. */
const CONTENT = { first: 1, last: 2 };

/** The user of a restore. */
interface User {
  /** The expected content of etcd. */
  wanted: number | undefined;
  /** Does what the status asks for. Returns whether the restore can no longer be aborted. */
  look(): Promise<boolean>;
  isDone(): boolean;
}

/** Runs one seed, with faults for this many steps. */
export async function simulateRestore(seed: number, steps = 80): Promise<SimulationResult> {
  const controlPlanes = [1, 3, 3, 5][seed % 4] ?? 3;
  const talos = seed % 8 < 4 ? LAYOUT.talos : "1.15.0";
  await using site = await startCluster({ seed, controlPlanes, workers: 1, talos, prepare });
  const { world, controlPlanes: planes, world: { chance, etcd: old } } = site;
  judgeRestore(site, old);
  Object.assign(old, { isStrict: false, content: CONTENT.first });
  world.lossRate = chance.pick([0.01, 0.04]);
  await site.user.edit(Cluster, CLUSTER, {
    backupConfiguration: { enabled: true, interval: { seconds: 20n } },
  });
  await site.until("there is a backup", () => world.etcdBackups.length > 0);
  const way = chance.pick(["restore", "set", ...controlPlanes > 1 ? ["recover" as const] : []]);
  world.record(`way: ${way}`);
  old.content = CONTENT.last;
  const areStable = way === "restore" && seed % 3 === 0;
  if (areStable) judgeJoins(site, old);
  const lost = way === "recover"
    ? Math.ceil(controlPlanes / 2)
    : chance.below(way === "set" || areStable ? 0 : controlPlanes);
  for (const machine of planes.slice(0, lost)) {
    world.fault("power off", machine.id);
    machine.isSwitchedOff = true;
    machine.cutPower(Infinity);
  }
  const user = way === "set" ? await replaceSet(site) : askForRecovery(site, way);
  const isWhole = (): boolean =>
    user.isDone() &&
    planes.every(({ etcd, isMember }) => isMember && etcd === world.etcd && etcd.isRestored);
  const endMs = world.nowMs + steps * site.stepMs + REST_MS;
  for (let at = 0; world.nowMs < endMs && !isWhole() && world.problems.length === 0; at++) {
    if (at === steps) world.lossRate = 0;
    if (at < steps && chance.happens(0.15)) site.server?.crashAfter(chance.below(20));
    const hasBegun = await user.look();
    for (const machine of planes) {
      if (at < steps && !areStable && machine.stage !== "off" && chance.happens(0.015)) {
        world.fault("reboot", machine.id);
        machine.cutPower(6_000);
      }
      if (hasBegun && chance.happens(0.05)) machine.switchOn();
    }
    await site.step();
  }
  const problem = [
    !isWhole() && "the restore has not ended",
    world.etcd.content !== user.wanted && `etcd holds ${world.etcd.content}, not ${user.wanted}`,
    world.counts.has("CALL bootstrap") && "an empty etcd is started",
    !world.counts.has(KUBELET_RESTART) && "the kubelet of the worker was not restarted",
  ].find(Boolean);
  if (problem) world.violate("restore", problem);
  return site.resultOf(seed);
}

function prepare(site: RolloutSite): void {
  site.losesEphemeralResources = true;
  site.extraControllers = ["backup.Etcd"];
  site.extraAdapters = (network, { etcdDisk, findArchive }) => ({
    retention: { last: 0, daily: 0, weekly: 0, monthly: 0 },
    etcdDisk: withDiskFaults(etcdDisk, network),
    findArchive(bucket) {
      const archive = findArchive(bucket);
      return archive && withArchiveFaults(archive, network);
    },
  });
}

function askForRecovery(site: RolloutSite, way: "restore" | "recover"): User {
  const { world } = site;
  const run = () => peekResource(world.state, EtcdRecoveryStatus, CLUSTER)?.spec;
  const user: User = {
    wanted: CONTENT.last,
    isDone: () => run()?.phase === Phase.DONE && run()?.stale.length === 0,
    async look() {
      const { phase = Phase.NONE, reason = "", answer } = run() ?? {};
      const hasConflict = site.waitCodes.includes("EtcdRestoreConflict");
      const mustAsk = phase === Phase.NONE || phase === Phase.ABANDONED || hasConflict;
      const asked = peekResource(world.state, EtcdRecovery, CLUSTER)?.spec.request;
      if (hasConflict) way = "restore";
      if (mustAsk && (asked === undefined || asked === answer?.request)) {
        const backup = way === "restore" ? world.etcdBackups[0] : undefined;
        const { name: snapshot = "", content = CONTENT.last } = backup ?? {};
        const without = site.controlPlanes.filter((each) => each.isSwitchedOff).map(({ id }) => id);
        user.wanted = content;
        world.command(way, `${snapshot} without [${without}] after: ${reason} ${answer?.problems}`);
        await site.user.put(EtcdRecovery, CLUSTER, {
          spec: { request: String(world.nowMs), snapshot, without, restart: hasConflict },
        });
      }
      return phase >= Phase.WIPING && phase <= Phase.DONE;
    },
  };
  return user;
}

/** The control planes are as new, and their set names a backup. */
async function replaceSet(site: RolloutSite): Promise<User> {
  const { world } = site;
  await site.stopServer();
  for (const machine of site.controlPlanes) {
    machine.cutPower(world.chance.below(30_000));
    machine.member = undefined;
  }
  const [backup] = world.etcdBackups;
  await removeResource(world.state, ClusterBootstrapStatus, CLUSTER);
  await site.user.edit(MachineSet, setOf(true), {
    bootstrapSpec: { snapshot: backup?.name ?? "" },
  });
  site.extraControllers = [...site.extraControllers, BOOTSTRAP];
  return {
    wanted: backup?.content,
    isDone: () =>
      peekResource(world.state, ClusterBootstrapStatus, CLUSTER)?.spec.bootstrapped === true,
    look: () => Promise.resolve(true),
  };
}
