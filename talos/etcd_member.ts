// SPDX-License-Identifier: AGPL-3.0-or-later

/** The replies of a machine about etcd. @module */

/** A member of a cluster's etcd, as a machine sees it. */
export interface EtcdMember {
  readonly id: bigint;
  readonly hostname: string;
  readonly isLearner: boolean;
  readonly peerUrls: readonly string[];
}

/** The status of a machine's own etcd member. */
export interface EtcdMemberStatus {
  readonly memberId: bigint;
  /** The member ID of the leader, or 0 without quorum. */
  readonly leader: bigint;
  readonly isLearner: boolean;
  /** The alarms of all members and other errors, as text. */
  readonly errors: readonly string[];
  /** The alarms of all members; absent if they are unknown. */
  readonly alarms?: readonly EtcdAlarm[] | undefined;
  /** The size of the database file, which counts against etcd's quota. */
  readonly databaseBytes?: number;
  /** The part of that file that a defragmentation keeps. */
  readonly databaseInUseBytes?: number;
}

/** An alarm that one member has raised. Until it is disarmed, all members refuse writes. */
export interface EtcdAlarm {
  readonly memberId: bigint;
  /** `NOSPACE` or `CORRUPT`. */
  readonly type: string;
}
