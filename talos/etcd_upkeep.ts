// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Talos calls that read etcd's alarms, disarm them, and defragment a member. @module */

import { CodedError } from "../lib/base/errors.ts";
import {
  type EtcdMemberAlarm,
  EtcdMemberAlarm_AlarmType as AlarmType,
} from "../proto/gen/talos/machine_pb.ts";
import type { EtcdAlarm } from "./etcd_member.ts";
import type { TalosSession, TalosSessions } from "./session.ts";
import type { ClearedTarget, TalosTarget } from "./target.ts";

interface Options {
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
}

/** The calls. Talos checks nothing before it defragments or disarms. */
export interface EtcdUpkeepCalls {
  /**
   * Rewrites the database of the machine's member, which serves no request meanwhile. It continues
   * after a timeout or a cancellation.
   */
  etcdDefragment(target: ClearedTarget, options: Options): Promise<void>;
  /** Clears every alarm of every member, also `CORRUPT`, and returns those that it has cleared. */
  etcdDisarm(target: ClearedTarget, options: Options): Promise<readonly EtcdAlarm[]>;
  /** The free space of the filesystem that has the machine's etcd data. */
  etcdFreeBytes(target: TalosTarget, options: Options): Promise<number>;
}

const DATA_DIRECTORY = "/var/lib/etcd/";

/** Creates the calls. */
export function etcdUpkeepCalls(sessions: TalosSessions): EtcdUpkeepCalls {
  return {
    etcdDefragment: async (target, options) =>
      void await sessions.open(target).machine.etcdDefragment({}, options),
    etcdDisarm: async (target, options) => {
      const { messages } = await sessions.open(target).machine.etcdAlarmDisarm({}, options);
      return alarmsOf(messages[0]?.memberAlarms ?? []);
    },
    etcdFreeBytes: async (target, options) => {
      const { messages } = await sessions.open(target).machine.mounts({}, options);
      const [mount] = (messages[0]?.stats ?? [])
        .filter(({ mountedOn }) => DATA_DIRECTORY.startsWith(`${mountedOn}/`))
        .sort((a, b) => b.mountedOn.length - a.mountedOn.length);
      if (mount !== undefined) return Number(mount.available);
      throw new CodedError("unavailable", `The machine reports no mount for ${DATA_DIRECTORY}`);
    },
  };
}

/**
 * Reads the alarms of all members; `undefined` if they are unknown. The status of a member lists
 * them only as text, and this call needs a quorum, so it is made only if that list is not empty.
 */
export async function readAlarms(
  machine: Pick<TalosSession["machine"], "etcdAlarmList">,
  { errors, leader }: { readonly errors: readonly string[]; readonly leader: bigint },
  options: Partial<Options>,
): Promise<readonly EtcdAlarm[] | undefined> {
  if (errors.length === 0) return [];
  if (leader === 0n) return undefined;
  const reply = await machine.etcdAlarmList({}, options).catch(() => undefined);
  return reply && alarmsOf(reply.messages[0]?.memberAlarms ?? []);
}

function alarmsOf(all: readonly EtcdMemberAlarm[]): EtcdAlarm[] {
  return all.filter(({ alarm }) => alarm !== AlarmType.NONE)
    .map(({ memberId, alarm }) => ({ memberId, type: AlarmType[alarm] ?? `number ${alarm}` }));
}
