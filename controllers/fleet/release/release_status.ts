// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the available upgrades of each cluster, and starts those of its release channel.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  every,
  type FactsOf,
  group,
  many,
  one,
  outside,
  quiet,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { draftOf } from "../../../lib/cosi/typed.ts";
import { KubernetesUpgradeStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  KubernetesUpgradeStatus,
  KubernetesVersion,
} from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { releaseDelayOf } from "../../../resources/release/channel.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { ClusterSecretsRotationStatus } from "../../../resources/rotation/rotation.ts";
import { ownsCluster, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import {
  isTalosUpgrading,
  OfferedTalosVersion,
  TalosUpgradeStatus,
} from "../../../resources/talos/talos_version.ts";
import type { ChangePort } from "../../shared/change_port.ts";
import { type ChannelUpgrade, planRelease } from "./release_plan.ts";
import { CLUSTER_HOLDS } from "../../shared/holds.ts";

/** The dependencies of release channels. */
export interface ReleasePorts {
  readonly clock: Clock;
  readonly changes: Pick<ChangePort, "write">;
}

/** The inputs that are read only for a cluster with a channel. */
const PRECONDITIONS = {
  status: one(ClusterStatus),
  holds: CLUSTER_HOLDS,
  talos: one(TalosUpgradeStatus),
  kubernetes: one(KubernetesUpgradeStatus),
  rotation: one(ClusterSecretsRotationStatus),
  acknowledgements: unread(many(RiskAcknowledgement, LABEL_CLUSTER)),
  // Each step of a staged upgrade would requeue every cluster. A blocked channel checks again later.
  staged: quiet(every(StagedUpgrade)),
};

function findBlocker(
  cluster: Resource<typeof Cluster>,
  { status, talos, kubernetes, rotation, holds }: FactsOf<typeof PRECONDITIONS>,
): string | undefined {
  const lock = findHold(holds, "modify")?.blocker;
  if (lock !== undefined) return lock.message;
  const isUpgrading = isTalosUpgrading(cluster, talos) || kubernetes?.spec.phase !== Phase.Done ||
    kubernetes.spec.lastUpgradeVersion !== cluster.spec.kubernetesVersion;
  if (isUpgrading) return "an upgrade of the cluster has not finished";
  if (rotation?.spec.phase) return "a CA rotation has not finished";
  return status?.spec.ready && talos !== undefined ? undefined : "the cluster is not ready";
}

export function releaseStatusController({ clock, changes }: ReleasePorts): Controller {
  return defineController({
    name: "release.ClusterReleaseStatusController",
    primary: Cluster,
    inputs: {
      talosOffers: every(OfferedTalosVersion),
      kubernetesOffers: every(KubernetesVersion),
      current: quiet(one(ClusterReleaseStatus)),
      nowMs: outside(() => clock.nowMs()),
      preconditions: unread(group(PRECONDITIONS)),
    },
    output: ClusterReleaseStatus,
    gather: async (cluster, reader, { inputs: { current, nowMs } }) => {
      const read = releaseDelayOf(cluster.metadata) === undefined
        ? undefined
        : await readInputs(PRECONDITIONS, cluster, reader);
      return {
        before: current?.spec,
        blocker: read && findBlocker(cluster, read),
        stagedUpgrade: read?.staged.find(({ spec }) => ownsCluster(spec, cluster.metadata.id))
          ?.metadata.id,
        hold: read && findHold(read.holds, "startOperation", { nowMs }),
      };
    },
    plan: (cluster, facts) => planRelease(cluster, facts),
    act: async (
      { metadata, spec },
      { talos, kubernetes, ...versions }: ChannelUpgrade,
      { signal },
    ) => {
      try {
        const draft = draftOf(Cluster, metadata, { spec: { ...spec, ...versions } });
        await changes.write(draft, { account: "server", purpose: "release channel", signal });
        // The status has the new versions at once, so that even an immediate rollback is noticed.
        return { talos, kubernetes };
      } catch (error) {
        if (codeOf(error) !== "invalidArgument" && codeOf(error) !== "failedPrecondition") {
          throw error;
        }
        return { reason: formatError(error) };
      }
    },
  });
}
