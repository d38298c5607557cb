// SPDX-License-Identifier: AGPL-3.0-or-later

/** The database files of the etcd members, and etcd's alarms. @module */

import type { Member } from "./etcd.ts";

/** etcd's default quota. */
export const QUOTA_BYTES = 2 * 1024 ** 3;

const LIVE_BYTES = 50 * 1024 ** 2;

/** An alarm of etcd. Either makes it refuse writes. */
export type Alarm = "NOSPACE" | "CORRUPT";

/** A file shrinks only in a defragmentation, and keeps the revisions that are not compacted. */
export class Databases {
  /** The member that has raised each alarm, and when. */
  readonly alarms = new Map<Alarm, { readonly memberId: bigint; readonly sinceMs: number }>();
  /** The members that are being defragmented, and so serve no requests. */
  readonly blocked = new Set<Member>();
  /** The free space on the disk of each member. */
  readonly freeBytes = new Map<Member, number>();
  #historyBytes = 0;
  readonly #sizes = new Map<Member, number>();

  get inUseBytes(): number {
    return LIVE_BYTES + this.#historyBytes;
  }

  sizeOf(member: Member): number {
    return this.#sizes.get(member) ?? this.inUseBytes;
  }

  freeBytesOf(member: Member): number {
    return this.freeBytes.get(member) ?? 10 * QUOTA_BYTES;
  }

  /** Many objects were created and deleted, and Kubernetes has compacted them. */
  fragment(members: readonly Member[]): void {
    for (const member of members) {
      this.#sizes.set(member, Math.max(this.sizeOf(member), QUOTA_BYTES / 2));
    }
  }

  /** One key was rewritten until the files reached the quota. Kubernetes can no longer compact. */
  fill(members: readonly Member[], nowMs: number): void {
    this.#historyBytes = QUOTA_BYTES - 2 * LIVE_BYTES;
    for (const member of members) this.#sizes.set(member, QUOTA_BYTES);
    this.alarms.set("NOSPACE", { memberId: members[0]?.id ?? 0n, sinceMs: nowMs });
  }

  compact(members: readonly Member[]): "compacted" | "unchanged" {
    if (this.#historyBytes === 0) return "unchanged";
    for (const member of members) this.#sizes.set(member, this.sizeOf(member));
    this.#historyBytes = 0;
    return "compacted";
  }

  defragment(member: Member): void {
    this.#sizes.set(member, this.inUseBytes);
  }
}
