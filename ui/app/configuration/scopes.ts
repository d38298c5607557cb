// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The scope of a config patch or an extension list: a cluster, a machine set or one machine.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import type { MachineRow } from "../../core/fleet/row.ts";

/** The cluster, one of its sets, or a machine. */
export interface Scope {
  /** A sort key that orders scopes as they are applied, from widest to narrowest. */
  readonly value: string;
  readonly label: string;
  readonly labels: Readonly<Record<string, string>>;
  covers(machine: MachineRow): boolean;
}

/** The cluster, machine sets and machines that scopes can refer to. */
export interface ClusterOutline {
  readonly cluster: Resource<typeof Cluster>;
  readonly sets: readonly string[];
  readonly members: readonly MachineRow[];
}

/** Returns the scope that a resource's labels select. */
export function scopeOf(labels: Scope["labels"], members: readonly MachineRow[]): Scope {
  const { [LABEL_MACHINE]: machine, [LABEL_MACHINE_SET]: set, [LABEL_CLUSTER_MACHINE]: member } =
    labels;
  const named = (id: string) => members.find((row) => row.id === id)?.name ?? id;
  if (member !== undefined) {
    return {
      value: `3 ${member}`,
      label: `Machine ${named(member)}`,
      labels,
      covers: ({ id }) => id === member,
    };
  }
  if (set !== undefined) {
    return {
      value: `2 ${set}`,
      label: `Set ${set}`,
      labels,
      covers: (row) => row.set === set,
    };
  }
  if (machine === undefined || LABEL_CLUSTER in labels) {
    return {
      value: "1",
      label: "Whole cluster",
      labels,
      covers: () => true,
    };
  }
  return {
    value: `0 ${machine}`,
    label: `${named(machine)} in any cluster`,
    labels,
    covers: ({ id }) => id === machine,
  };
}

/** All scopes of a cluster, the widest first. */
export function scopesOf({ cluster, sets, members }: ClusterOutline): [Scope, ...Scope[]] {
  const own = { [LABEL_CLUSTER]: cluster.metadata.id };
  return [
    scopeOf(own, []),
    ...sets.map((set) => scopeOf({ ...own, [LABEL_MACHINE_SET]: set }, [])),
    ...members.map((row) => scopeOf({ ...own, [LABEL_CLUSTER_MACHINE]: row.id }, [row])),
  ];
}
