// SPDX-License-Identifier: AGPL-3.0-or-later

/** The etcd calls of the Talos API. @module */

import { type Archive, nameOfBackup } from "../../../adapters/backups/archive.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { BackupPorts } from "../../../controllers/clusters/backup/backup_target.ts";
import type { DefragmentationPorts } from "../../../controllers/safety/etcd/defragmentation.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { EtcdDiskApi, EtcdObservation } from "../../../talos/etcd_disk.ts";
import type { EtcdAlarm, EtcdMember } from "../../../talos/etcd_member.ts";
import { type Etcd, etcdOf, type Member } from "../world/etcd.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { machineCalls, type Network, unexpected } from "./network.ts";

const NO_ETCD = new CodedError("unavailable", "etcd is not running");
const HAS_DATA = new CodedError("failedPrecondition", "etcd data directory is not empty");

/** How long a defragmentation blocks its member. */
const DEFRAGMENT_MS = 6_000;

/** The calls to running members. */
export type EtcdPort =
  & DefragmentationPorts["talos"]
  & Pick<TalosApi, "bootstrap" | "etcdLeave" | "etcdRemoveMember" | "hasEtcdData">;

function memberOf({ member, isMember, components }: Machine): Member {
  if (member === undefined || !isMember || !components?.runsEtcd) throw NO_ETCD;
  return member;
}

function runningEtcdOf(machine: Machine): Etcd {
  const etcd = etcdOf(memberOf(machine));
  if (etcd === undefined) throw NO_ETCD;
  return etcd;
}

function leaderOf(member: Member): bigint {
  const etcd = etcdOf(member);
  if (!member.isRunning || !etcd?.hasQuorum) return 0n;
  return etcd.voters.find((each) => each.isRunning)?.id ?? 0n;
}

/** Connects one process to the members. */
export function etcdPort(network: Network): EtcdPort {
  const { world, oracle } = network;
  const { databases } = world;
  const { read, write } = machineCalls(network);
  const requireQuorum = (machine: Machine): void => {
    if (leaderOf(memberOf(machine)) === 0n) throw NO_ETCD;
  };
  const listMembers = (machine: Machine): EtcdMember[] => {
    requireQuorum(machine);
    return runningEtcdOf(machine).list();
  };
  const listAlarms = (): EtcdAlarm[] =>
    [...databases.alarms].map(([type, { memberId }]) => ({ type, memberId }));
  const removeMember = (asked: Machine, id: bigint, sentMs: number): void => {
    const isListed = listMembers(asked).some((member) => member.id === id);
    const etcd = runningEtcdOf(asked);
    const owner = world.machines.find((each) => each.etcd === etcd && each.member?.id === id);
    if (isListed && owner !== undefined) oracle.judge("remove member", owner, sentMs);
    else if (isListed) oracle.etcd.judgeOrphanRemoval(sentMs);
    etcd.remove(id).isRunning = false;
  };
  return {
    hasEtcdData: (target) => read(target, ({ member }) => member !== undefined),
    bootstrap: (target) =>
      write(target, (machine) => {
        const { id, hostname, address, config, member } = machine;
        if (config === undefined) throw NO_ETCD;
        if (member !== undefined) return;
        const etcd = world.etcdIn(config.cluster);
        world.record("CALL bootstrap", id);
        if (etcd.members.length > 0 && !etcd.isGivenUp) {
          world.violate("etcd", `${config.cluster} is bootstrapped twice`);
        }
        machine.member = etcd.add(hostname, address, false);
      }),
    etcdStatus: (target) =>
      read(target, (machine) => {
        const member = memberOf(machine);
        const leader = leaderOf(member);
        return {
          memberId: member.id,
          leader,
          isLearner: member.isLearner,
          errors: [...databases.alarms.keys()],
          alarms: leader === 0n ? undefined : listAlarms(),
          databaseBytes: databases.sizeOf(member),
          databaseInUseBytes: databases.inUseBytes,
        };
      }),
    etcdMembers: (target) => read(target, listMembers),
    etcdFreeBytes: (target) => read(target, (machine) => databases.freeBytesOf(memberOf(machine))),
    etcdLeave: (target) =>
      write(target, (machine, sentMs) => removeMember(machine, memberOf(machine).id, sentMs)),
    etcdRemoveMember: (target, id) =>
      write(target, (machine, sentMs) => removeMember(machine, id, sentMs)),
    etcdCompact: (target) =>
      write(target, (machine, sentMs) => {
        requireQuorum(machine);
        oracle.etcd.judgeMaintenance("compact", machine, sentMs);
        return databases.compact(runningEtcdOf(machine).members);
      }),
    etcdDefragment: async (target) =>
      await write(target, (machine, sentMs) => {
        const member = memberOf(machine);
        oracle.etcd.judgeMaintenance("defragment", machine, sentMs);
        databases.blocked.add(member);
        return world.clock.sleep(DEFRAGMENT_MS).then(() => {
          databases.blocked.delete(member);
          databases.defragment(member);
        });
      }),
    etcdDisarm: (target) =>
      write(target, (machine, sentMs) => {
        requireQuorum(machine);
        oracle.etcd.judgeMaintenance("disarm", machine, sentMs);
        const cleared = listAlarms();
        databases.alarms.clear();
        return cleared;
      }),
  };
}

function inspect({ member, etcd, isMember, isGoingDown, components }: Machine): EtcdObservation {
  if (isGoingDown || !components?.runsEtcd) return { state: "starting" };
  if (member === undefined) return { state: "empty" };
  if (!isMember || etcd === undefined) return { state: "stopped" };
  const leader = leaderOf(member);
  const members = leader === 0n ? [] : etcd.members.map(({ id }) => id);
  return {
    state: "data",
    member: { ...member, leader, members, raftIndex: 1n, mayBeCorrupt: false, version: "" },
  };
}

async function readContent(snapshot: AsyncIterable<Uint8Array>): Promise<number> {
  return (await Array.fromAsync(snapshot))[0]?.[0] ?? 0;
}

/** The calls of etcd's backups and restores. A snapshot is one byte, the content of its etcd. */
export function restorePorts(network: Network): BackupPorts {
  const { world, oracle } = network;
  const { read, write } = machineCalls(network);
  const snapshot: EtcdDiskApi["snapshot"] = async function* ({ machineId }) {
    const { etcd, isReachable } = world.machine(machineId);
    if (etcd === undefined || !isReachable) throw NO_ETCD;
    yield Uint8Array.of(etcd.content);
  };
  const etcdDisk: EtcdDiskApi = {
    inspect: (target) =>
      read(target, (machine) => ({
        ...inspect(machine),
        talosVersion: `v${machine.version}`,
        hasMembershipStatus: machine.components?.hasEtcdControllers === true,
      })),
    snapshot,
    copy: snapshot,
    restartKubelet: (target) => write(target, () => {}),
    leave: (target) =>
      write(target, (machine) => {
        oracle.etcd.judgeRestore("leave", machine);
        runningEtcdOf(machine).remove(memberOf(machine).id).isRunning = false;
      }),
    wipe: (target) =>
      write(target, (machine) => {
        oracle.etcd.judgeRestore("wipe", machine);
        machine.wipeEtcd();
      }),
    async recover(target, snapshot) {
      const content = await readContent(snapshot);
      await write(target, (machine) => {
        const { member, config, hostname, address } = machine;
        if (member !== undefined) throw HAS_DATA;
        if (config === undefined) throw NO_ETCD;
        oracle.etcd.judgeRestore("recover", machine);
        const etcd = world.etcdIn(config.cluster).restore(content);
        world.etcds.set(config.cluster, etcd);
        machine.member = etcd.add(hostname, address, false);
      });
    },
  };
  return { clock: world.clock, etcdDisk, findArchive: () => openArchive(world) };
}

/** The backup location. It also has every backup that a test names without having made it. */
function openArchive(world: World): Archive {
  const versions = { talos: "", kubernetes: "", etcd: "" };
  const list = (uuid: string) => world.etcdBackups.filter((each) => each.uuid === uuid).reverse();
  return {
    kind: "local",
    place: "memory",
    verify({ uuid }, name) {
      const { createdMs = world.nowMs } = list(uuid).find((each) => each.name === name) ?? {};
      return Promise.resolve({ uuid, cluster: "", createdMs, versions });
    },
    async *read({ uuid }, name) {
      yield Uint8Array.of(list(uuid).find((each) => each.name === name)?.content ?? 0);
    },
    probe: unexpected,
    check: () => Promise.resolve(),
    list: (uuid) => Promise.resolve(list(uuid)),
    listRestorable: (uuid) => Promise.resolve({ backups: list(uuid), error: "" }),
    async save({ uuid }, { snapshot, isSafetyCopy = false }) {
      const content = await readContent(snapshot);
      let createdMs = world.nowMs;
      while (list(uuid).some(({ name }) => name === nameOfBackup(createdMs))) createdMs += 1_000;
      const backup = {
        name: nameOfBackup(createdMs),
        createdMs,
        sizeBytes: 1,
        uuid,
        content,
        isSafetyCopy,
      };
      world.etcdBackups.push(backup);
      return backup;
    },
    remove(uuid, name) {
      world.etcdBackups = world.etcdBackups.filter((each) =>
        each.uuid !== uuid || each.name !== name
      );
      return Promise.resolve();
    },
  };
}
