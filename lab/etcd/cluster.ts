// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The etcd of one emulated cluster: its members, leader and versions.
 *
 * It stores no keys. As in real etcd, a membership change needs a quorum of voting members.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";

/** A member as the cluster lists it. */
export interface EtcdMember {
  readonly id: bigint;
  readonly machineId: string;
  readonly hostname: string;
  readonly peerUrl: string;
  readonly clientUrl: string;
  readonly isLearner: boolean;
}

/** A machine that wants to become a member. */
export type EtcdApplicant = Pick<EtcdMember, "machineId" | "hostname" | "peerUrl" | "clientUrl">;

/** The status of one member. */
export interface EtcdStatus {
  readonly memberId: bigint;
  readonly leader: bigint;
  readonly raftTerm: bigint;
  readonly raftIndex: bigint;
  readonly isLearner: boolean;
  /** The version of the member's binary. */
  readonly protocolVersion: string;
  /** The version of the member's data. */
  readonly storageVersion: string;
}

interface State {
  member: EtcdMember;
  isRunning: boolean;
  isLost: boolean;
  /** Where it listens, while that differs from the URLs that the other members know. */
  moved?: Pick<EtcdMember, "peerUrl" | "clientUrl"> | undefined;
  /** The version of its binary; absent before its first start. */
  version?: string;
  /** The minor version of its data. */
  storageMinor?: number;
}

export interface EtcdClusterOptions {
  /** Called after every change. */
  readonly changed: () => void;
  /** Generates a member ID: any nonzero 64-bit number. */
  readonly randomId?: () => bigint;
}

/** One cluster's etcd. */
export class EtcdCluster {
  readonly #states = new Map<bigint, State>();
  readonly #changed: () => void;
  readonly #randomId: () => bigint;
  #leader = 0n;
  #raftTerm = 1n;
  #raftIndex = 1n;
  /** The minor part of the cluster version; `undefined` until the members have agreed on one. */
  #clusterMinor: number | undefined;
  #isDowngrading = false;

  constructor({ changed, randomId = randomMemberId }: EtcdClusterOptions) {
    this.#changed = changed;
    this.#randomId = randomId;
  }

  /** Whether there is any member. */
  isBootstrapped(): boolean {
    return this.#states.size > 0;
  }

  /**
   * Whether a majority of voters runs. A member with a new address still calls the others, so one
   * that has kept its address is enough to lead them.
   */
  hasQuorum(): boolean {
    const voters = this.#voters();
    const running = voters.filter(({ isRunning }) => isRunning);
    return running.length * 2 > voters.length &&
      (voters.length === 1 || running.some(({ moved }) => moved === undefined));
  }

  /** Sets the URLs of a member's next start. Talos stores them in etcd as soon as it has a quorum. */
  listenAt(id: bigint, { peerUrl, clientUrl }: EtcdApplicant): void {
    const state = this.#states.get(id);
    if (state === undefined) return;
    state.moved = peerUrl === state.member.peerUrl ? undefined : { peerUrl, clientUrl };
  }

  /** Whether a member exists and is running. */
  isRunning(id: bigint): boolean {
    return this.#states.get(id)?.isRunning ?? false;
  }

  /**
   * Starts a cluster with one member, which runs.
   *
   * @throws CodedError `alreadyExists` when the cluster has members.
   */
  bootstrap(applicant: EtcdApplicant): EtcdMember {
    if (this.isBootstrapped()) {
      throw new CodedError("alreadyExists", "etcd data directory is not empty");
    }
    return this.#add(applicant, false);
  }

  /**
   * Adds a running learner.
   *
   * @throws CodedError `unavailable` without a majority; `failedPrecondition` if there is a learner.
   */
  join(applicant: EtcdApplicant): EtcdMember {
    this.#needQuorum();
    if (this.members().some(({ isLearner }) => isLearner)) {
      throw new CodedError("failedPrecondition", "etcdserver: too many learner members in cluster");
    }
    return this.#add(applicant, true);
  }

  /** Makes a learner a voter. */
  promote(id: bigint): void {
    this.#needQuorum();
    const state = this.#get(id);
    state.member = { ...state.member, isLearner: false };
    this.#settle();
  }

  /** Marks a member as running; false when it was removed meanwhile. */
  start(id: bigint, version = "3.6.0"): boolean {
    const state = this.#states.get(id);
    if (state === undefined) return false;
    state.version = version;
    state.isRunning = true;
    this.#settle();
    return true;
  }

  /** Marks a member as not running. */
  stop(id: bigint): void {
    const state = this.#states.get(id);
    if (state === undefined) return;
    state.isRunning = false;
    this.#settle();
  }

  /**
   * Removes a member permanently.
   *
   * @throws CodedError `notFound`; `unavailable` without a quorum; `failedPrecondition` if the
   * remaining members would have no quorum.
   */
  remove(id: bigint): void {
    const { member } = this.#get(id);
    this.#needQuorum();
    const rest = this.#voters().filter((other) => other.member.id !== id);
    const running = rest.filter(({ isRunning }) => isRunning).length;
    if (!member.isLearner && running < Math.floor(rest.length / 2) + 1) {
      throw new CodedError(
        "failedPrecondition",
        "etcdserver: re-configuration failed due to not enough started members",
      );
    }
    this.#states.delete(id);
    this.#settle();
  }

  /** A member lost its data without leaving. If no member has data, the cluster is lost too. */
  lose(id: bigint): void {
    const state = this.#states.get(id);
    if (state === undefined) return;
    state.isRunning = false;
    state.isLost = true;
    if ([...this.#states.values()].every(({ isLost }) => isLost)) this.#states.clear();
    this.#settle();
  }

  /**
   * All members, learners included.
   *
   * @throws CodedError `unavailable` without a majority.
   */
  list(): EtcdMember[] {
    this.#needQuorum();
    return [...this.#states.values()].map(({ member }) => member);
  }

  /** All members, even without a quorum. */
  members(): EtcdMember[] {
    return [...this.#states.values()].map(({ member }) => member);
  }

  /** Restores saved members, all in the stopped state. */
  restore(members: readonly EtcdMember[]): void {
    for (const member of members) {
      this.#states.set(member.id, { member, isRunning: false, isLost: false });
    }
  }

  /** Hands leadership to another running voter and returns its host name, or `undefined`. */
  forfeit(id: bigint): string | undefined {
    if (this.#leader !== id) return undefined;
    const next = this.#voters().find((other) => other.isRunning && other.member.id !== id);
    if (next === undefined) return undefined;
    this.#leader = next.member.id;
    this.#raftTerm++;
    this.#settle();
    return next.member.hostname;
  }

  /** The status of a member. Throws `notFound` for an unknown member. */
  status(id: bigint): EtcdStatus {
    const { member, version = "3.6.0", storageMinor } = this.#get(id);
    return {
      memberId: id,
      leader: this.#leader,
      raftTerm: this.#raftTerm,
      raftIndex: this.#raftIndex,
      isLearner: member.isLearner,
      protocolVersion: version,
      // etcd 3.5 has no storage version, and Talos reports the version of the binary instead.
      storageVersion: `3.${Math.min(storageMinor ?? Infinity, minorOf(version))}.0`,
    };
  }

  /** The error with which a binary of this version refuses to start as a member, if it does. */
  versionError(id: bigint, version: string): string | undefined {
    const state = this.#states.get(id);
    const minor = state === undefined ? 0 : state.storageMinor ?? this.#clusterMinor ?? 0;
    if (minorOf(version) >= minor) return undefined;
    return "invalid downgrade; server version is lower than determined cluster version " +
      `(current-server-version ${version}, determined-cluster-version 3.${minor})`;
  }

  /** Whether the data of a member is not at the cluster version. */
  mustMigrate(id: bigint): boolean {
    return this.#states.get(id)?.storageMinor !== this.#clusterMinor;
  }

  /** Brings the data of a member to the cluster version. */
  migrateStorage(id: bigint): void {
    if (this.#clusterMinor === undefined || !this.mustMigrate(id)) return;
    this.#get(id).storageMinor = this.#clusterMinor;
    this.#changed();
  }

  /**
   * Validates, enables or cancels a downgrade, and returns the cluster version from before the call.
   *
   * @param target `MAJOR.MINOR`, one minor version below the cluster version.
   */
  downgrade(action: "validate" | "enable" | "cancel", target = ""): string {
    this.#needQuorum();
    const minor = this.#clusterMinor ?? 0;
    const refuse = (message: string) =>
      new CodedError("unknown", `failed to query etcd status: etcdserver: ${message}`);
    if (action === "cancel") {
      if (!this.#isDowngrading) throw refuse("no inflight downgrade job");
    } else if (target !== `3.${minor - 1}`) throw refuse("invalid downgrade target version");
    else if (this.#isDowngrading) throw refuse("cluster has a downgrade job in progress");
    if (action !== "validate") {
      this.#isDowngrading = action === "enable";
      if (this.#isDowngrading) this.#clusterMinor = minor - 1;
      this.#settle();
    }
    return `3.${minor}`;
  }

  #get(id: bigint): State {
    const state = this.#states.get(id);
    if (state === undefined) throw new CodedError("notFound", "etcdserver: member not found");
    return state;
  }

  #voters(): State[] {
    return [...this.#states.values()].filter(({ member }) => !member.isLearner);
  }

  #needQuorum(): void {
    if (!this.hasQuorum()) throw new CodedError("unavailable", "etcdserver: no leader");
  }

  #add(applicant: EtcdApplicant, isLearner: boolean): EtcdMember {
    const member = { ...applicant, id: this.#randomId(), isLearner };
    this.#states.set(member.id, { member, isRunning: true, isLost: false });
    this.#settle();
    return member;
  }

  #settle(): void {
    this.#raftIndex++;
    for (const state of this.hasQuorum() ? this.#states.values() : []) {
      if (!state.isRunning || state.moved === undefined) continue;
      [state.member, state.moved] = [{ ...state.member, ...state.moved }, undefined];
    }
    this.#elect();
    this.#agreeOnVersion();
    this.#changed();
  }

  /** The cluster version rises to that of the oldest binary, and only while all members run. */
  #agreeOnVersion(): void {
    const states = [...this.#states.values()];
    if (states.length === 0) [this.#clusterMinor, this.#isDowngrading] = [undefined, false];
    const minors = states.flatMap(({ isRunning, version }) =>
      isRunning && version !== undefined ? minorOf(version) : []
    );
    if (minors.length === 0 || minors.length < states.length) return;
    if (this.#isDowngrading) {
      this.#isDowngrading = minors.some((each) => each !== this.#clusterMinor);
    } else this.#clusterMinor = Math.max(this.#clusterMinor ?? 0, Math.min(...minors));
  }

  #elect(): void {
    if (this.isRunning(this.#leader) && this.hasQuorum()) return;
    const first = this.#voters().find(({ isRunning }) => isRunning);
    const next = this.hasQuorum() ? first?.member.id ?? 0n : 0n;
    if (next !== this.#leader && next !== 0n) this.#raftTerm++;
    this.#leader = next;
  }
}

function minorOf(version: string): number {
  return Number(version.split(".")[1]);
}

function randomMemberId(): bigint {
  const [id = 0n] = crypto.getRandomValues(new BigUint64Array(1));
  return id === 0n ? 1n : id;
}
