// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Talos calls that bootstrap etcd, and that read and change its members. @module */

import { CodedError, codeOf, formatError } from "../lib/base/errors.ts";
import { type TalosCallOptions, withTimeout } from "./call_options.ts";
import { readService } from "./components.ts";
import type { EtcdMember, EtcdMemberStatus } from "./etcd_member.ts";
import { readAlarms } from "./etcd_upkeep.ts";
import type { TalosSession, TalosSessions } from "./session.ts";
import type { ClearedTarget, TalosTarget } from "./target.ts";

/** The calls. */
export interface EtcdMembershipCalls {
  /** Whether a machine has etcd data, even if etcd is not running. */
  hasEtcdData(target: TalosTarget, options?: TalosCallOptions): Promise<boolean>;
  /**
   * Bootstraps etcd on the first control plane. The caller must first check that it has no etcd
   * data. Does nothing if etcd already runs or has data, which means that the reply to an earlier
   * call was lost.
   */
  bootstrap(target: TalosTarget, options?: TalosCallOptions): Promise<void>;
  /** Lists the etcd members as this machine sees them. Throws if etcd is not running. */
  etcdMembers(target: TalosTarget, options?: TalosCallOptions): Promise<readonly EtcdMember[]>;
  /**
   * The status of the machine's own etcd member. Throws if etcd is not running. With `isRunning`
   * that is not asked first, which saves a call.
   */
  etcdStatus(
    target: TalosTarget,
    options?: TalosCallOptions & { readonly isRunning?: boolean },
  ): Promise<EtcdMemberStatus>;
  /** Transfers the etcd leadership if this machine has it, and removes its own member. */
  etcdLeave(target: ClearedTarget, options?: TalosCallOptions): Promise<void>;
  /** Removes another member. etcd refuses this if the quorum would be lost. */
  etcdRemoveMember(target: ClearedTarget, id: bigint, options?: TalosCallOptions): Promise<void>;
}

/** A running etcd member answers a read at once, or hangs because it has no quorum. */
const ETCD_READ_TIMEOUT_MS = 10_000;

// A graceful leave first transfers the leadership and waits for the other members.
const ETCD_TIMEOUT_MS = 60_000;

/** The etcd data directory, which exists after etcd's first start. */
const ETCD_DATA = "/var/lib/etcd/member";

/** Talos has no error code for a missing path, only this text. */
const MISSING = /no such file or directory/;

/** Creates the calls. */
export function etcdMembershipCalls(sessions: Pick<TalosSessions, "open">): EtcdMembershipCalls {
  const machine = (target: TalosTarget) => sessions.open(target).machine;
  return {
    hasEtcdData: async (target, options) => {
      try {
        const files = machine(target).list({ root: ETCD_DATA }, withTimeout(options));
        for await (const { error } of files) if (error === "") return true;
        return false;
      } catch (error) {
        if (MISSING.test(formatError(error))) return false;
        throw error;
      }
    },
    bootstrap: async (target, options) => {
      if (await hasEtcd(sessions.open(target), options)) return;
      try {
        await machine(target).bootstrap({}, withTimeout(options));
      } catch (error) {
        // If etcd already has data, an earlier attempt bootstrapped this machine.
        if (codeOf(error) !== "alreadyExists") throw error;
      }
    },
    etcdMembers: async (target, options) => {
      const client = await etcdClient(sessions.open(target), options);
      // Without queryLocal, Talos dials only endpoints that it learned from Kubernetes or discovery.
      const { messages } = await client.etcdMemberList(
        { queryLocal: true },
        withTimeout(options, ETCD_READ_TIMEOUT_MS),
      );
      return (messages[0]?.members ?? []).map(({ id, hostname, isLearner, peerUrls }) => ({
        id,
        hostname,
        isLearner,
        peerUrls,
      }));
    },
    etcdStatus: async (target, options) => {
      const session = sessions.open(target);
      const client = options?.isRunning ? session.machine : await etcdClient(session, options);
      const deadline = withTimeout(options, ETCD_READ_TIMEOUT_MS);
      const { messages } = await client.etcdStatus({}, deadline);
      const status = messages[0]?.memberStatus;
      if (status === undefined) {
        throw new CodedError(
          "unavailable",
          "The machine reported no etcd member in its reply to the etcd status request",
        );
      }
      const { memberId, leader, isLearner, errors, dbSize, dbSizeInUse } = status;
      const sizes = { databaseBytes: Number(dbSize), databaseInUseBytes: Number(dbSizeInUse) };
      const alarms = await readAlarms(client, status, deadline);
      return { memberId, leader, isLearner, errors, alarms, ...sizes };
    },
    etcdLeave: async (target, options) => {
      const client = machine(target);
      await client.etcdForfeitLeadership({}, withTimeout(options, ETCD_TIMEOUT_MS));
      await client.etcdLeaveCluster({}, withTimeout(options, ETCD_TIMEOUT_MS));
    },
    etcdRemoveMember: async (target, memberId, options) => {
      await machine(target).etcdRemoveMemberByID(
        { memberId },
        withTimeout(options, ETCD_TIMEOUT_MS),
      );
    },
  };
}

/** Returns the client for etcd calls, or throws if etcd is not running: the calls would hang. */
async function etcdClient(
  { state, machine }: TalosSession,
  options: TalosCallOptions | undefined,
): Promise<TalosSession["machine"]> {
  if (await readService(state, "etcd", withTimeout(options, ETCD_READ_TIMEOUT_MS))) return machine;
  throw new CodedError("unavailable", "The etcd service is not running");
}

/** Whether etcd answers on a machine. */
async function hasEtcd(
  session: TalosSession,
  options: TalosCallOptions | undefined,
): Promise<boolean> {
  try {
    const client = await etcdClient(session, options);
    const { messages } = await client.etcdMemberList(
      { queryLocal: true },
      withTimeout(options, ETCD_READ_TIMEOUT_MS),
    );
    return (messages[0]?.members.length ?? 0) > 0;
  } catch {
    return false;
  }
}
