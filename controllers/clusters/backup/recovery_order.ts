// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Orders the control planes of a restore, so that they join the restored etcd one at a time and
 * cannot join the old one.
 *
 * A control plane that boots without etcd data joins any etcd that has a quorum, and Talos has no
 * call that delays this. But after a member has left etcd, Talos keeps the service stopped until the
 * next boot. So members leave the old etcd until two remain, and wiping either ends its quorum. One
 * of the two starts the new etcd and the other joins it. The rest are then wiped in turn.
 *
 * @module
 */

import { instantMs } from "../../../lib/cosi/resource.ts";
import type { EtcdRecoveryStatusSpec as Run } from "../../../proto/gen/batuta/recovery_pb.ts";
import { isQuorum } from "../../safety/etcd/quorum.ts";
import { hasData, isVoting, type ReachableMachine, type SurveyedMachine } from "./survey.ts";
import { JOIN_TIMEOUT_MS } from "../../safety/timers.ts";

/** After this time, members that cannot leave the old etcd are wiped together, in ms. */
const LEAVE_TIMEOUT_MS = 60_000;

/** Whether the old etcd had its time to let members leave. */
export function isLeaveOverdue({ stepStarted }: Run, nowMs: number): boolean {
  return nowMs - instantMs(stepStarted) >= LEAVE_TIMEOUT_MS;
}

/**
 * The next member to leave the old etcd. Returns `"later"` if one could leave once all reachable
 * members vote, and nothing if no member needs to or can.
 */
export function chooseLeaver(
  { without }: Run,
  seen: readonly SurveyedMachine[],
): ReachableMachine | "later" | undefined {
  const voters = seen.filter(hasData).filter(isVoting);
  const size = Math.max(0, ...voters.map(({ member }) => member?.members.length ?? 0));
  const canSpareOne = (count: number) => size > 0 && count > 2 && isQuorum(count - 1, size - 1);
  if (canSpareOne(voters.length)) {
    return voters.findLast(({ member }) => member?.id !== member?.leader);
  }
  const present = seen.filter(({ id, state }) =>
    state !== "stopped" && !(state === "away" && without.includes(id))
  );
  return canSpareOne(present.length) ? "later" : undefined;
}

/**
 * The machine that may be wiped now, after which it joins etcd. As in a new cluster, a machine that
 * does not join in time no longer delays the others.
 *
 * @param queue The machines that wait to be wiped.
 * @param joining The machines that join etcd without another wipe.
 */
export function chooseJoiner(
  { admitted, stepStarted }: Run,
  queue: readonly ReachableMachine[],
  joining: readonly SurveyedMachine[],
  nowMs: number,
): ReachableMachine | undefined {
  const current = queue.find(({ id }) => id === admitted);
  const other = queue.find(({ id }) => id !== admitted);
  if (nowMs - instantMs(stepStarted) >= JOIN_TIMEOUT_MS) return other ?? current;
  return current ?? (joining.length === 0 ? other : undefined);
}
