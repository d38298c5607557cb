// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The etcd calls of the Talos API.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import {
  EtcdMemberAlarm_AlarmType as AlarmType,
  type MachineService,
} from "../../proto/gen/talos/machine_pb.ts";
import type { Handlers } from "../../lib/rpc/grpc/service.ts";
import type { Boot } from "../boot/boot.ts";
import { pause, scaled } from "../boot/timing.ts";
import { dialEtcd } from "../etcd/client.ts";
import type { Alarm } from "../etcd/databases.ts";
import { leaveEtcd, ownEtcd } from "../etcd/member.ts";
import { hasEtcdDowngradeCalls } from "../versions.ts";

type MachineHandlers = Partial<Handlers<typeof MachineService>>;

/** Handlers for the etcd of the machine's cluster. */
export function etcdHandlers(boot: Boot): MachineHandlers {
  const backend = () => {
    const { realDatabases, databases } = ownEtcd(boot).cluster;
    return realDatabases ?? databases;
  };
  /** Alarms pass through the Raft log, so they need a quorum and a member that is not blocked. */
  const propose = async (signal: AbortSignal): Promise<bigint> => {
    (await dialEtcd(boot, "localhost", signal)).list();
    const { cluster, id } = ownEtcd(boot);
    await cluster.databases.blocked(id);
    return id;
  };
  return {
    etcdMemberList: async ({ queryLocal }, { signal }) => {
      const etcd = await dialEtcd(boot, queryLocal ? "localhost" : "controlPlanes", signal);
      const members = etcd.list().map(({ id, hostname, peerUrl, clientUrl, isLearner }) => (
        { id, hostname, peerUrls: [peerUrl], clientUrls: [clientUrl], isLearner }
      ));
      return { messages: [{ members }] };
    },
    etcdStatus: async (_, { signal }) => {
      const status = (await dialEtcd(boot, "localhost", signal)).status(ownEtcd(boot).id);
      const { sizeBytes, inUseBytes, alarms, leader = status.leader } = await backend().status(
        status.memberId,
      );
      const memberStatus = {
        ...status,
        leader,
        raftAppliedIndex: status.raftIndex,
        dbSize: BigInt(Math.round(sizeBytes)),
        dbSizeInUse: BigInt(Math.round(inUseBytes)),
        errors: alarms.map(({ memberId, type }) => `memberID:${memberId} alarm:${type} `),
      };
      return { messages: [{ memberStatus }] };
    },
    etcdLeaveCluster: async (_, { signal }) => {
      await dialEtcd(boot, "controlPlanes", signal);
      leaveEtcd(boot);
      return { messages: [{}] };
    },
    etcdForfeitLeadership: async (_, { signal }) => {
      const etcd = await dialEtcd(boot, "controlPlanes", signal);
      return { messages: [{ member: etcd.forfeit(ownEtcd(boot).id) ?? "" }] };
    },
    etcdRemoveMemberByID: async ({ memberId }, { signal }) => {
      (await dialEtcd(boot, "controlPlanes", signal)).remove(memberId);
      return { messages: [{}] };
    },
    etcdAlarmList: async (_, { signal }) => {
      const id = await propose(signal);
      return { messages: [{ memberAlarms: onWire((await backend().status(id)).alarms) }] };
    },
    etcdAlarmDisarm: async (_, { signal }) => {
      const id = await propose(signal);
      return { messages: [{ memberAlarms: onWire(await backend().disarm(id)) }] };
    },
    // It continues when its caller gives up.
    etcdDefragment: async (_, { signal }) => {
      await dialEtcd(boot, "localhost", signal);
      await backend().defragment(ownEtcd(boot).id, (ms) => pause(boot, scaled(boot, ms)));
      return { messages: [{}] };
    },
    ...hasEtcdDowngradeCalls(boot.version) && downgradeHandlers(boot),
  };
}

function onWire(alarms: readonly Alarm[]) {
  return alarms.map(({ memberId, type }) => ({ memberId, alarm: AlarmType[type] }));
}

function downgradeHandlers(boot: Boot): MachineHandlers {
  const downgrade = async (
    action: "validate" | "enable" | "cancel",
    version: string,
    signal: AbortSignal,
  ) => {
    if (action !== "cancel") checkDowngradeTarget(version);
    const clusterVersion = (await dialEtcd(boot, "localhost", signal)).downgrade(action, version);
    return { messages: [{ clusterDowngrade: { clusterVersion } }] };
  };
  return {
    etcdDowngradeValidate: ({ version }, { signal }) => downgrade("validate", version, signal),
    etcdDowngradeEnable: ({ version }, { signal }) => downgrade("enable", version, signal),
    etcdDowngradeCancel: (_, { signal }) => downgrade("cancel", "", signal),
  };
}

function checkDowngradeTarget(version: string): void {
  const [, major, minor] = /^(\d+)\.(\d+)$/.exec(version)?.map(Number) ?? [];
  if (major === undefined || minor === undefined) {
    throw new CodedError("invalidArgument", "version should be in MAJOR.MINOR format");
  }
  if (major < 3 || major === 3 && minor < 5) {
    throw new CodedError(
      "invalidArgument",
      "etcd downgrade is only supported to 3.5 and later versions",
    );
  }
}
