// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the running configuration, Talos version and schematic from a machine,
 * without relying on the restored state.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { targetOf } from "../../controllers/shared/talos_target.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { KubernetesApi } from "../../adapters/kubernetes/api.ts";
import type { Clock } from "../../lib/base/clock.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { TalosTarget } from "../../talos/target.ts";

/** The Talos API calls of the restore checks. */
export interface ReadBackPorts {
  readonly talos: Pick<
    TalosApi,
    "readConfiguration" | "readMembership" | "etcdMembers" | "readSchematicId" | "version"
  >;
}

/** The dependencies of the restore checks. */
export interface RestoreCheckOptions extends ReadBackPorts {
  readonly kubernetes: Pick<KubernetesApi, "listNodes">;
  readonly state: StateCore;
  readonly clock: Clock;
  readonly log: Logger;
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
}

/** Throws if the machine cannot be read. */
export async function readBack(
  state: StateView,
  { talos }: ReadBackPorts,
  id: string,
  signal: AbortSignal,
): Promise<ReadBack> {
  const target = getMemberTarget(state, id);
  const config = await talos.readConfiguration(target, { signal });
  return {
    machine: id,
    config,
    talosVersion: (await talos.version(target, { signal })).tag.replace(/^v/, ""),
    schematic: await talos.readSchematicId(target, { signal }),
  };
}

/** The target of a cluster member. Throws unless it is connected. */
export function getMemberTarget(state: StateView, id: string): TalosTarget {
  const clusterMachine = peekResource(state, ClusterMachine, id);
  const cluster = clusterMachine?.metadata.labels[LABEL_CLUSTER] ?? "";
  const machine = peekResource(state, Machine, id);
  if (!machine?.spec.connected) {
    throw new CodedError(
      "unavailable",
      "The machine is not connected, so it cannot be compared with the restored state",
    );
  }
  return targetOf(machine, {
    clusterMachine,
    link: peekResource(state, Link, id),
    talosConfig: peekResource(state, TalosConfig, cluster),
  });
}
