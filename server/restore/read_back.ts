// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the running configuration, Talos version, schematic and etcd members from a machine,
 * without relying on the restored state.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { targetOf } from "../../controllers/shared/talos_target.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { EtcdMember } from "../../talos/etcd_member.ts";

/** The Talos API calls that `readBack` needs. */
export interface ReadBackPorts {
  readonly talos: Pick<
    TalosApi,
    "readConfiguration" | "etcdMembers" | "readSchematicId" | "version"
  >;
}

/** The actual state of a machine. */
export interface ReadBack {
  readonly machine: string;
  /** Absent in maintenance mode. */
  readonly config: string | undefined;
  /** The running Talos version, without the `v` prefix. */
  readonly talosVersion: string;
  /** Empty if the image is not from an image factory. */
  readonly schematic: string;
  /** Empty for a worker, and after the cluster was resumed. */
  readonly etcdMembers: readonly EtcdMember[];
}

/** `undefined` for a machine that has left its cluster. Throws if the machine cannot be read. */
export async function readBack(
  state: StateView,
  { talos }: ReadBackPorts,
  id: string,
  signal: AbortSignal,
): Promise<ReadBack | undefined> {
  const clusterMachine = peekResource(state, ClusterMachine, id);
  if (clusterMachine === undefined) return undefined;
  const { labels } = clusterMachine.metadata;
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const machine = peekResource(state, Machine, id);
  if (!machine?.spec.connected) {
    throw new CodedError(
      "unavailable",
      "The machine is not connected, so it cannot be compared with the restored state",
    );
  }
  const target = targetOf(machine, {
    clusterMachine,
    link: peekResource(state, Link, id),
    talosConfig: peekResource(state, TalosConfig, cluster),
  });
  const config = await talos.readConfiguration(target, { signal });
  const hasEtcd = config !== undefined && LABEL_CONTROL_PLANE_ROLE in labels &&
    peekResource(state, ClusterBootstrapStatus, cluster)?.spec.bootstrapped === true;
  // The member list is needed only to decide whether the pause stays. After a resume, a broken etcd
  // must not fail this read, because a machine that was not read receives no configuration fix.
  const isPaused = peekResource(state, ClusterMaintenance, cluster)?.spec.pause !== undefined;
  return {
    machine: id,
    config,
    talosVersion: (await talos.version(target, { signal })).tag.replace(/^v/, ""),
    schematic: await talos.readSchematicId(target, { signal }),
    etcdMembers: hasEtcd && isPaused ? await talos.etcdMembers(target, { signal }) : [],
  };
}
