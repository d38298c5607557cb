// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A fake etcd without safety checks, so that tests see whether the caller protects quorum.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import type { EtcdMember } from "../../../talos/etcd_member.ts";
import type { TalosTarget } from "../../../talos/target.ts";

/** The target of a machine with a one-letter name. */
export function fakeTarget(machineId: string): TalosTarget {
  return { machineId, address: "fdae::1", boot: "" };
}

/** The member of the machine `a` has the ID 1 and the address 10.0.0.1, and so on. */
export function fakeMember(word: string): EtcdMember {
  const id = BigInt(word.charCodeAt(0) - 96);
  return {
    id,
    hostname: word.charAt(0),
    isLearner: word.includes("+"),
    peerUrls: [`https://10.0.0.${id}:2380`],
  };
}

/**
 * Creates a fake etcd from a member list such as `a b! c+`: `!` is down, `+` is a learner, `?` sees
 * no leader, and `*` has an alarm.
 */
export function fakeEtcd(text: string) {
  let words = text.split(" ");
  const own = ({ machineId }: TalosTarget): Promise<EtcdMember> => {
    const word = words.find((each) => each.startsWith(machineId) && !each.includes("!"));
    return word === undefined
      ? Promise.reject(new CodedError("unavailable", "No answer"))
      : Promise.resolve(fakeMember(word));
  };
  const remove = (id: bigint): void =>
    void (words = words.filter((word) => fakeMember(word).id !== id));
  return {
    left: () => words.join(" "),
    etcdStatus: async (target: TalosTarget) => {
      const { id, isLearner } = await own(target);
      const has = (mark: string) => words.includes(target.machineId + mark);
      return {
        memberId: id,
        leader: has("?") ? 0n : 1n,
        isLearner,
        errors: has("*") ? ["NOSPACE"] : [],
      };
    },
    etcdMembers: (target: TalosTarget) => own(target).then(() => words.map(fakeMember)),
    etcdLeave: (target: TalosTarget) => own(target).then(({ id }) => remove(id)),
    etcdRemoveMember: (target: TalosTarget, id: bigint) => own(target).then(() => remove(id)),
  };
}
