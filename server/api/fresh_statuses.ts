// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Delays reads of statuses briefly after a write, until the controllers have processed it.
 *
 * A change takes a few hundred milliseconds to reach the cluster's status. A script that makes a
 * change and then waits for the cluster to be ready must not read the stale "ready".
 *
 * @module
 */

import { isRead } from "../../access/permissions/resource_permissions.ts";
import type { Clock } from "../../lib/base/clock.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ControlPlaneStatus } from "../../resources/cluster/control_plane.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineSetStatus } from "../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { ClusterReleaseStatus } from "../../resources/release/cluster_release_status.ts";
import { ClusterSite } from "../../resources/site/site.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";
import { KernelArgs } from "../../resources/talos/kernel_args.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";
import { ClusterConfigVersionContract } from "../../resources/cluster/contract.ts";

/** The types whose changes affect a cluster's status. */
const CAUSES = new Set<string>(
  [
    Cluster,
    ClusterConfigVersionContract,
    MachineSet,
    MachineSetNode,
    ConfigPatch,
    ExtensionsConfiguration,
    KernelArgs,
    ClusterSite,
    ConfigSecret,
  ].map(
    typeOf,
  ),
);

/** The status types whose reads are delayed. */
const STATUSES = new Set<string>(
  [
    ClusterStatus,
    MachineSetStatus,
    ClusterMachineStatus,
    ControlPlaneStatus,
    TalosUpgradeStatus,
    ClusterReleaseStatus,
  ]
    .map(typeOf),
);

/** A read waits no longer than this after the last write, in ms: controllers may be busy for long. */
const CATCH_UP_MS = 2_000;

const POLL_INTERVAL_MS = 10;

/** An event needs one event loop tick to reach a queue, and a chain of events needs several. */
const IDLE_POLLS = 3;

function typeOf({ type }: { readonly type: string }): string {
  return type;
}

/** A policy that also makes reads of statuses wait for the controllers. */
export function withFreshStatuses(
  policy: AccessPolicy,
  { isIdle, clock }: { readonly isIdle: () => boolean; readonly clock: Clock },
): AccessPolicy {
  let writtenMs = -Infinity;
  const catchUp = async (): Promise<void> => {
    for (let quiet = 0; quiet < IDLE_POLLS; quiet = isIdle() ? quiet + 1 : 0) {
      if (clock.nowMs() - writtenMs >= CATCH_UP_MS) return;
      await clock.sleep(POLL_INTERVAL_MS);
    }
  };
  return {
    ...policy,
    check: (verb, target, caller, draft) => {
      policy.check(verb, target, caller, draft);
      if (!isRead(verb) && CAUSES.has(target.type)) writtenMs = clock.nowMs();
    },
    settle: (type) =>
      STATUSES.has(type) && clock.nowMs() - writtenMs < CATCH_UP_MS ? catchUp() : undefined,
  };
}
