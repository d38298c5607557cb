// SPDX-License-Identifier: AGPL-3.0-or-later

/** The etcd calls of the Talos API. @module */

import { nameOfBackup } from "../../../adapters/backups/archive.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { BackupPorts } from "../../../controllers/clusters/backup/backup_target.ts";
import type { DefragmentationPorts } from "../../../controllers/safety/etcd/defragmentation.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { EtcdDiskApi, EtcdObservation } from "../../../talos/etcd_disk.ts";
import type { EtcdAlarm, EtcdMember } from "../../../talos/etcd_member.ts";
import type { Etcd, Member } from "../clusters/etcd.ts";
import type { Machine } from "../world/machine.ts";
import { machineCalls, type Network, unexpected } from "./network.ts";

const NO_ETCD = new CodedError("unavailable", "etcd is not running");
const HAS_DATA = new CodedError("failedPrecondition", "etcd data directory is not empty");

/** How long a defragmentation blocks its member. */
const DEFRAGMENT_MS = 6_000;

/** The calls to running members. */
export type EtcdPort =
  & DefragmentationPorts["talos"]
  & Pick<TalosApi, "etcdLeave" | "etcdRemoveMember">;

function memberOf({ member, isMember, components }: Machine): Member {
  if (member === undefined || !isMember || !components?.runsEtcd) throw NO_ETCD;
  return member;
}

function leaderOf({ isRunning }: Member, etcd: Etcd): bigint {
  if (!isRunning || !etcd.hasQuorum) return 0n;
  return etcd.voters.find((each) => each.isRunning)?.id ?? 0n;
}

/** Connects one process to the members. */
export function etcdPort(network: Network): EtcdPort {
  const { world, oracle } = network;
  const { etcd, databases } = world;
  const { read, write } = machineCalls(network);
  const requireQuorum = (machine: Machine): void => {
    if (leaderOf(memberOf(machine), etcd) === 0n) throw NO_ETCD;
  };
  const listMembers = (machine: Machine): EtcdMember[] => {
    requireQuorum(machine);
    return etcd.list();
  };
  const listAlarms = (): EtcdAlarm[] =>
    [...databases.alarms].map(([type, { memberId }]) => ({ type, memberId }));
  const removeMember = (asked: Machine, id: bigint, sentMs: number): void => {
    const isListed = listMembers(asked).some((member) => member.id === id);
    const owner = world.machines.find(({ member }) => member?.id === id);
    if (isListed && owner !== undefined) oracle.judge("remove member", owner, sentMs);
    else if (isListed) oracle.etcd.judgeOrphanRemoval(sentMs);
    etcd.remove(id).isRunning = false;
  };
  return {
    etcdStatus: (target) =>
      read(target, (machine) => {
        const member = memberOf(machine);
        const leader = leaderOf(member, etcd);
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
        return databases.compact(etcd.members);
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

function inspect(
  { member, isMember, isGoingDown, components }: Machine,
  etcd: Etcd,
): EtcdObservation {
  if (isGoingDown || !components?.runsEtcd) return { state: "starting" };
  if (member === undefined) return { state: "empty" };
  if (!isMember) return { state: "stopped" };
  const leader = leaderOf(member, etcd);
  const members = leader === 0n ? [] : etcd.members.map(({ id }) => id);
  return {
    state: "data",
    member: { ...member, leader, members, raftIndex: 1n, mayBeCorrupt: false, version: "" },
  };
}

async function* emptySnapshot(): AsyncGenerator<Uint8Array> {}

/** The calls of an etcd restore. Snapshots have no content here; the simulation `restore` follows that. */
export function restorePorts(network: Network): BackupPorts {
  const { world: { etcd, clock, etcdBackups: backups }, oracle } = network;
  const { read, write } = machineCalls(network);
  const etcdDisk: EtcdDiskApi = {
    inspect: (target) => read(target, (machine) => inspect(machine, etcd)),
    snapshot: emptySnapshot,
    copy: emptySnapshot,
    restartKubelet: (target) => write(target, () => {}),
    leave: (target) =>
      write(target, (machine) => {
        oracle.etcd.judgeRestore("leave", machine);
        etcd.remove(memberOf(machine).id).isRunning = false;
      }),
    wipe: (target) =>
      write(target, (machine) => {
        oracle.etcd.judgeRestore("wipe", machine);
        machine.wipeEtcd();
      }),
    recover: (target) =>
      write(target, (machine) => {
        if (machine.member !== undefined) throw HAS_DATA;
        oracle.etcd.judgeRestore("recover", machine);
        etcd.members = [];
        machine.member = etcd.add(machine.hostname, machine.address, false);
      }),
  };
  const versions = { talos: "", kubernetes: "", etcd: "" };
  return {
    clock,
    etcdDisk,
    findArchive: () => ({
      kind: "local",
      place: "memory",
      verify: ({ uuid }) =>
        Promise.resolve({ uuid, cluster: "", createdMs: clock.nowMs(), versions }),
      read: emptySnapshot,
      probe: unexpected,
      check: () => Promise.resolve(),
      list: () => Promise.resolve(backups.toReversed()),
      listRestorable: () => Promise.resolve({ backups: backups.toReversed(), error: "" }),
      save() {
        const createdMs = clock.nowMs();
        const backup = { name: nameOfBackup(createdMs), createdMs, sizeBytes: 0 };
        backups.push(backup);
        return Promise.resolve(backup);
      },
      remove: unexpected,
    }),
  };
}
