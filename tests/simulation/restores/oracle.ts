// SPDX-License-Identifier: AGPL-3.0-or-later

/** The invariants of an etcd restore, and the ways in which its calls fail. @module */

import type { Archive } from "../../../adapters/backups/archive.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { EtcdDiskApi } from "../../../talos/etcd_disk.ts";
import { deliver, machineCalls, type Network } from "../server/network.ts";
import type { Etcd } from "../world/etcd.ts";
import type { Machine } from "../world/machine.ts";
import type { RolloutSite } from "../world/site.ts";
import type { World } from "../world/world.ts";

const UNHEALTHY = new CodedError("unavailable", "etcdserver: unhealthy cluster");
const NO_BACKUP = new CodedError("notFound", "There is no such backup");

/** The event of an attempt to restart a kubelet. */
export const KUBELET_RESTART = "call: restart a kubelet";

/** No data is wiped without a backup, etcd is started once, and its members keep their data. */
export function judgeRestore({ world, calls }: RolloutSite, old: Etcd): void {
  calls.listeners.push(({ action, machine }) => {
    if (action !== "wipe" && action !== "remove member") return;
    world.violate("intent", `${action} ${machine.id} although nobody has asked for that`);
  });
  calls.etcd.judgeRestore = (call, { id, etcd }) => {
    world.record(`CALL etcd ${call}`, id);
    const report = (problem: string) => world.violate("etcd", `${call} ${id} although ${problem}`);
    if (call === "recover") {
      if (world.machines.some((each) => each.etcd?.isRestored)) report("etcd is started already");
      return;
    }
    if (etcd?.isRestored) report("it is a member of the new etcd");
    if (!world.etcdBackups.some(({ content }) => content === old.content)) {
      report("there is no backup of its data");
    }
  };
}

/** Unless machines fail, the server alone decides when they join: one at a time, and never the old etcd. */
export function judgeJoins(site: RolloutSite, old: Etcd): void {
  const { world } = site;
  const isJoining = ({ stage, member }: Machine): boolean =>
    stage === "booting" && member?.isLearner !== false;
  site.onStep.push(() => {
    const joining = site.controlPlanes.filter(isJoining).map(({ id }) => id);
    if (joining.length > 1 && world.etcd.isRestored) {
      world.violate("etcd", `${joining} join at once`);
    }
    if (joining.length > 0 && old.hasQuorum) {
      world.violate("etcd", `${joining} can join the old etcd`);
    }
  });
}

/** Talos acknowledges a reset before it knows whether that will work, and a reboot discards an upload. */
export function withDiskFaults(etcdDisk: EtcdDiskApi, network: Network): EtcdDiskApi {
  const { world, oracle } = network;
  const { write } = machineCalls(network);
  return {
    ...etcdDisk,
    restartKubelet(target, signal) {
      world.record(KUBELET_RESTART, target.machineId);
      return etcdDisk.restartKubelet(target, signal);
    },
    leave(target, signal) {
      const { etcd, member } = world.machine(target.machineId);
      const others = etcd?.voters.filter((each) => each !== member) ?? [];
      const keepsQuorum = others.filter(({ isRunning }) => isRunning).length * 2 > others.length;
      return keepsQuorum ? etcdDisk.leave(target, signal) : write(target, (machine) => {
        oracle.etcd.judgeRestore("leave", machine);
        throw UNHEALTHY;
      });
    },
    wipe: (target, signal) =>
      world.chance.happens(0.8) ? etcdDisk.wipe(target, signal) : write(target, (machine) => {
        oracle.etcd.judgeRestore("wipe", machine);
        world.fault("ignored reset", machine.id);
      }),
    recover: (target, snapshot, signal) =>
      world.chance.happens(0.8)
        ? etcdDisk.recover(target, snapshot, signal)
        : write(target, (machine) => {
          oracle.etcd.judgeRestore("recover", machine);
          world.fault("a reboot discards the upload", machine.id);
          machine.cutPower(10_000);
        }),
  };
}

/** The location has only the backups that were saved, and calls to it can be lost. */
export function withArchiveFaults(archive: Archive, network: Network): Archive {
  const { world } = network;
  const call = <T>(does: () => Promise<T>): Promise<T> =>
    deliver(network, "write", 0, () => [does()] as const, () => true).then(([result]) => result);
  return {
    ...archive,
    list: (...args) => call(() => archive.list(...args)),
    listRestorable: (...args) => call(() => archive.listRestorable(...args)),
    async save(...args) {
      network.mayFail(1);
      const saved = await archive.save(...args);
      world.note(`${saved.name} holds ${world.etcdBackups.at(-1)?.content}`);
      network.mayFail(1);
      return saved;
    },
    verify: (owner, name, signal) =>
      call(() => archive.verify(owner, requireBackup(world, name), signal)),
    async *read(owner, name, signal) {
      network.mayFail(1);
      yield* archive.read(owner, requireBackup(world, name), signal);
    },
    remove: (uuid, name, signal) =>
      call(async () => {
        await archive.remove(uuid, name, signal);
        world.note(`${name} is removed`);
        if (world.etcdBackups.length === 0) world.violate("backup", "the last backup is removed");
      }),
  };
}

function requireBackup({ etcdBackups }: World, name: string): string {
  if (!etcdBackups.some((each) => each.name === name)) throw NO_BACKUP;
  return name;
}
