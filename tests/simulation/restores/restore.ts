// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A seeded simulation of disaster recovery. A schedule keeps a single backup. The user then
 * restores it in place, recovers from a member, or restores onto a new control plane. Machines
 * reboot and the server crashes at any step. In the end all control planes must be in one etcd with
 * the expected data. Unless machines fail, they join one at a time, and never the old etcd.
 *
 * @module
 */

import { etcdBackupEncryptionController } from "../../../controllers/clusters/backup/etcd_backup_encryption.ts";
import { etcdBackupStatusController } from "../../../controllers/clusters/backup/etcd_backup_status.ts";
import { etcdRecoveryStatusController } from "../../../controllers/clusters/backup/etcd_recovery_status.ts";
import { clusterBootstrapStatusController } from "../../../controllers/clusters/cluster_bootstrap_status.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { removeResource } from "../../../lib/cosi/typed.ts";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../../proto/gen/batuta/recovery_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdRecovery, EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret, ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import type { SimulationResult } from "../simulation.ts";
import { VirtualClock } from "../virtual_clock.ts";
import { EtcdWorld } from "./etcd_world.ts";
import { CLUSTER, CrashingServer, firstSecrets } from "./crashing_server.ts";

const REST_STEPS = 400;

/** Runs one seed. */
export async function simulateRestore(seed: number, steps = 150): Promise<SimulationResult> {
  const clock = new VirtualClock();
  const server = new CrashingServer(
    seed,
    clock,
    await openState({ store: openMemoryStore(), clock }),
  );
  const { chance, problems, trace } = server;
  const world = new EtcdWorld(server, chance.pick([1, 3, 3, 5]));
  await begin(world);
  server.risk = chance.pick([0.01, 0.04]);
  for (let left = REST_STEPS; left > 0 && world.backups.size === 0; left--) await step(world);
  const way = world.planes.length === 1
    ? chance.pick(["restore", "set"])
    : chance.pick(["restore", "recover", "set"]);
  server.note(`the way is ${way}`);
  world.old.content = 2;
  world.areMachinesStable = way === "restore" && seed % 3 === 0;
  const lost = way === "recover"
    ? Math.ceil(world.planes.length / 2)
    : way === "set" || world.areMachinesStable
    ? 0
    : chance.below(world.planes.length);
  for (const plane of world.planes.slice(0, lost)) plane.isOn = false;
  const user = way === "set" ? await replaceSet(world) : askForRecovery(world, way);
  const isWhole = () =>
    user.isDone() &&
    world.planes.every(({ etcd }) => etcd?.isRestored && etcd.content === user.wanted);
  for (let at = 0; at < steps + REST_STEPS && !isWhole(); at++) {
    if (at === steps) server.risk = 0;
    const hasBegun = await user.look();
    for (const plane of world.planes) {
      if (at < steps && !world.areMachinesStable && chance.happens(0.01)) plane.booting = 6;
      if (hasBegun && chance.happens(0.05)) plane.isOn = true;
    }
    await step(world);
  }
  const { phase = 0, reason = "" } = server.find(EtcdRecoveryStatus)?.spec ?? {};
  server.require(isWhole(), `it has not ended: ${Phase[phase]} ${reason}`);
  server.require(world.hasKubeletRestarted, "the kubelet of the worker was not restarted");
  await server.stop();
  await server.state.close();
  return { seed, problems, trace };
}

async function begin({ server, planes, etcdDisk, archive }: EtcdWorld): Promise<void> {
  const ports = { clock: server.clock, etcdDisk, findArchive: () => archive };
  server.controllers = [
    etcdBackupEncryptionController(),
    etcdBackupStatusController({
      ...ports,
      retention: { last: 0, daily: 0, weekly: 0, monthly: 0 },
    }),
    etcdRecoveryStatusController({ ...ports, kubernetes: { list: () => Promise.resolve([]) } }),
  ];
  await server.put(Cluster, CLUSTER, {
    backupConfiguration: { enabled: true, interval: { seconds: 20n } },
  });
  await server.put(ClusterUUID, CLUSTER, { uuid: "u" });
  await server.put(ClusterSecret, CLUSTER, { data: await firstSecrets() });
  await server.put(ClusterBootstrapStatus, CLUSTER, { bootstrapped: true });
  for (const { id } of [...planes, { id: "w" }]) {
    await server.addMachine(id);
    await server.put(Machine, id, { connected: true });
    await server.put(ClusterMachineStatus, id, { configUpToDate: true, stage: Stage.BOOTING });
  }
}

async function step(world: EtcdWorld): Promise<void> {
  const { server } = world;
  world.step();
  for (const { id, isOn, booting, etcd } of world.planes) {
    await server.put(TalosSessionStatus, id, { connected: isOn && booting <= 2 });
    if (etcd) {
      await server.put(ClusterMachineIdentity, id, { etcdMemberId: etcd.members.get(id) ?? 0n });
    }
  }
  await server.advance(1_000);
}

interface User {
  /** The expected content of etcd. */
  wanted: number | undefined;
  /**
   * Takes the action that the status asks for. Returns whether the recovery can no longer be
   * aborted.
   */
  look(): Promise<boolean>;
  isDone(): boolean;
}

function askForRecovery({ server, backups, planes }: EtcdWorld, way: "restore" | "recover"): User {
  const run = () => server.find(EtcdRecoveryStatus)?.spec;
  const user: User = {
    wanted: 2,
    isDone: () => run()?.phase === Phase.DONE && run()?.stale.length === 0,
    look: async () => {
      const { phase = Phase.NONE, reason = "", answer } = run() ?? {};
      const mustAsk = phase === Phase.NONE || phase === Phase.ABANDONED ||
        reason.includes("joined the old etcd");
      const asked = server.find(EtcdRecovery)?.spec.request;
      if (reason.includes("joined the old etcd")) way = "restore";
      if (mustAsk && (asked === undefined || asked === answer?.request)) {
        const snapshot = way === "recover" ? "" : [...backups.keys()][0] ?? "";
        user.wanted = backups.get(snapshot)?.content ?? 2;
        const without = planes.filter(({ isOn }) => !isOn).map(({ id }) => id);
        server.note(
          `the user asks for "${snapshot}" without ${without} after: ${reason} ${answer?.problems}`,
        );
        await server.put(EtcdRecovery, CLUSTER, {
          request: String(server.clock.nowMs()),
          snapshot,
          without,
        });
      }
      return phase >= Phase.WIPING && phase <= Phase.DONE;
    },
  };
  return user;
}

async function replaceSet(
  { server, planes, backups, etcdDisk, archive }: EtcdWorld,
): Promise<User> {
  await server.stop();
  for (const plane of planes) {
    Object.assign(plane, { etcd: undefined, booting: server.chance.below(8) });
  }
  const [backup] = backups.values();
  await removeResource(server.state, ClusterBootstrapStatus, CLUSTER);
  await server.put(MachineSet, "control", { bootstrapSpec: { snapshot: backup?.name ?? "" } });
  server.controllers = [
    ...server.controllers,
    clusterBootstrapStatusController({
      clock: server.clock,
      etcdDisk,
      findArchive: () => archive,
      talos: {
        hasEtcdData: ({ machineId }) =>
          server.call(() => planes.some(({ id, etcd }) => id === machineId && etcd)),
        bootstrap: () => Promise.resolve(server.require(false, "an empty etcd is started")),
      },
    }),
  ];
  const isDone = () => server.find(ClusterBootstrapStatus)?.spec.bootstrapped === true;
  return { wanted: backup?.content, isDone, look: () => Promise.resolve(true) };
}
