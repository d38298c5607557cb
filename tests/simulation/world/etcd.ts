// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The etcd of a simulated cluster. It performs every member removal while it has a quorum, so only
 * the server's checks protect it. Like real etcd, it adds a member only while all members are
 * healthy.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import type { EtcdMember } from "../../../talos/etcd_member.ts";

/** A member, and whether its process runs. */
export interface Member extends Omit<EtcdMember, "isLearner"> {
  isLearner: boolean;
  isRunning: boolean;
}

const OWNERS = new WeakMap<Member, Etcd>();

/** The etcd that a member is in, or was removed from. */
export function etcdOf(member: Member | undefined): Etcd | undefined {
  return member && OWNERS.get(member);
}

/** The members of one cluster. After a restore, the old etcd lives on in the machines that missed it. */
export class Etcd {
  members: readonly Member[] = [];
  /** The user has deleted the cluster, so its etcd no longer has to be protected. */
  isGivenUp = false;
  /** False lets a member join as soon as there is a quorum. */
  isStrict = true;
  isRestored = false;
  /** Stands for its data. */
  content = 0;
  #lastId = 0n;

  /** A new etcd without members, from a snapshot with this content. */
  restore(content: number): Etcd {
    const restored = Object.assign(new Etcd(), { isRestored: true, content });
    restored.#lastId = this.#lastId + 100n;
    return restored;
  }

  get voters(): readonly Member[] {
    return this.members.filter(({ isLearner }) => !isLearner);
  }

  get hasQuorum(): boolean {
    const { voters } = this;
    return voters.filter(({ isRunning }) => isRunning).length * 2 > voters.length;
  }

  /** Whether a member can be added: all members are running and none is a learner. */
  get takesMember(): boolean {
    return this.hasQuorum &&
      (!this.isStrict || this.members.every(({ isRunning, isLearner }) => isRunning && !isLearner));
  }

  add(hostname: string, address: string, isLearner: boolean): Member {
    const member = {
      id: ++this.#lastId,
      hostname,
      peerUrls: [`https://${address}:2380`],
      isLearner,
      isRunning: true,
    };
    OWNERS.set(member, this);
    this.members = [...this.members, member];
    return member;
  }

  list(): EtcdMember[] {
    if (!this.hasQuorum) throw new CodedError("unavailable", "etcdserver: no leader");
    return this.members.map((member) => ({ ...member }));
  }

  remove(id: bigint): Member {
    const member = this.members[this.list().findIndex((each) => each.id === id)];
    if (member === undefined) throw new CodedError("notFound", "etcdserver: member not found");
    this.members = this.members.filter((each) => each !== member);
    return member;
  }
}
