// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serializes the state that a fleet needs after a restart of the lab: the machines' disks and the
 * members of each etcd.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Installation, SystemDisk } from "../disk.ts";
import type { EtcdMember } from "../etcd/cluster.ts";
import { isTree } from "../machine_config.ts";
import type { World } from "../world.ts";

/** The disks of a fleet by UUID, and its clusters by ID. */
export interface SavedFleet {
  readonly disks: ReadonlyMap<string, SystemDisk>;
  readonly clusters: ReadonlyMap<string, readonly EtcdMember[]>;
}

/** The saved state of a fleet that never ran. */
export const EMPTY_SAVED_FLEET: SavedFleet = { disks: new Map(), clusters: new Map() };

/** A disk in JSON form. */
interface StoredDisk {
  readonly installation?: Installation;
  readonly meta: readonly (readonly [number, string])[];
  readonly config?: string;
  readonly stagedConfig?: string;
  readonly etcdMemberId?: string;
  readonly kubeletCa?: string;
}

interface StoredMemory {
  readonly disks: Readonly<Record<string, StoredDisk>>;
  readonly clusters: Readonly<Record<string, readonly (Omit<EtcdMember, "id"> & { id: string })[]>>;
}

/** Serializes the saved state. */
export function encodeMemory({ disks, clusters }: SavedFleet): string {
  const stored: StoredMemory = {
    disks: Object.fromEntries(
      [...disks].map(([uuid, { meta, etcdMemberId, ...rest }]) => [uuid, {
        ...rest,
        meta: [...meta],
        ...(etcdMemberId === undefined ? {} : { etcdMemberId: String(etcdMemberId) }),
      }]),
    ),
    clusters: Object.fromEntries(
      [...clusters].map(([id, members]) => [
        id,
        members.map((member) => ({ ...member, id: String(member.id) })),
      ]),
    ),
  };
  return JSON.stringify(stored);
}

/**
 * Parses the output of {@linkcode encodeMemory}.
 *
 * @throws CodedError `invalidArgument` if the text is malformed.
 */
export function decodeMemory(text: string): SavedFleet {
  try {
    const stored: unknown = JSON.parse(text);
    if (!isTree(stored) || !isTree(stored.disks) || !isTree(stored.clusters)) {
      throw new TypeError("it holds no disks and clusters");
    }
    const { disks, clusters } = stored as unknown as StoredMemory;
    return {
      disks: new Map(
        Object.entries(disks).map(([uuid, { meta, etcdMemberId, ...rest }]) => [uuid, {
          ...rest,
          meta: new Map(meta),
          ...(etcdMemberId === undefined ? {} : { etcdMemberId: BigInt(etcdMemberId) }),
        }]),
      ),
      clusters: new Map(
        Object.entries(clusters).map(([id, members]) => [
          id,
          members.map((member) => ({ ...member, id: BigInt(member.id) })),
        ]),
      ),
    };
  } catch (cause) {
    throw new CodedError("invalidArgument", "Cannot read the memory of a fleet", { cause });
  }
}

/** The members of every etcd of a world. */
export function clustersOf(world: World): Map<string, readonly EtcdMember[]> {
  return new Map(
    [...world.clusters()].map(([id, { etcd }]): [string, readonly EtcdMember[]] => [
      id,
      etcd.members(),
    ]).filter(([, members]) => members.length > 0),
  );
}
