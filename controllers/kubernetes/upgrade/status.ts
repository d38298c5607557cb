// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the progress of a Kubernetes upgrade as a KubernetesUpgradeStatus, for Omni API
 * clients.
 *
 * @module
 */

import { sh } from "../../../lib/base/shell.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { every, type Found, one } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { KubernetesRolloutSpec } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { KubernetesUpgradeStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  KubernetesRollout,
  KubernetesUpgradeStatus,
} from "../../../resources/kubernetes/upgrade.ts";
import { KubernetesUpgradeManifestStatus } from "../../../resources/kubernetes/manifests.ts";
import type { ManifestStep } from "../../../resources/kubernetes/manifest_step.ts";
import {
  ANNOTATION_MANIFEST_STEP,
  ANNOTATION_OUT_OF_SYNC,
  LABEL_CLUSTER,
} from "../../../resources/labels.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { whyNoKubernetesStep } from "../../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { byVersion } from "./order.ts";

export function kubernetesUpgradeStatusController(): Controller {
  return defineController({
    name: "kubernetes.UpgradeStatusController",
    primary: Cluster,
    inputs: {
      rollout: one(KubernetesRollout),
      manifests: one(KubernetesUpgradeManifestStatus),
      offers: every(OfferedTalosVersion),
    },
    output: KubernetesUpgradeStatus,
    keepsPrimary: false,
    plan: (
      { metadata, spec },
      { rollout, manifests, offers },
    ): Plan<typeof KubernetesUpgradeStatus> => {
      const wanted = spec.kubernetesVersion;
      if (rollout === undefined) {
        return wait(ClusterReason.WaitingForDependency("the Kubernetes versions of the machines"));
      }
      const { version, target } = rollout.spec;
      // A client that has just set a version must not see the result of the previous upgrade.
      const now = target === wanted
        ? rollout.spec
        : { activity: "starting", reason: "", error: "", isReverting: wanted === version };
      const phase = phaseOf(now);
      const open = phase === Phase.Done && rollout.spec.knownVersions.length > 0
        ? findManifestStep(metadata.id, version, manifests)
        : undefined;
      const offered = offers.find(({ metadata }) =>
        metadata.id === spec.talosVersion
      )?.spec.compatibleKubernetesVersions ?? [];
      return {
        kind: "write",
        labels: { [LABEL_CLUSTER]: metadata.id },
        annotations: open === undefined ? {} : { [ANNOTATION_MANIFEST_STEP]: open.step },
        spec: {
          phase,
          step: now.activity,
          status: [now.reason || now.error, open?.text].filter(Boolean).join("; "),
          error: now.error,
          lastUpgradeVersion: version,
          currentUpgradeVersion: phase === Phase.Done ? "" : wanted,
          upgradeVersions: offered.filter((each) =>
            each !== version && !whyNoKubernetesStep(version, each)
          ).sort(byVersion),
        },
      };
    },
  });
}

/** Manifests that differ again after they were applied for this version are drift, not a step. */
function findManifestStep(
  cluster: string,
  version: string,
  manifests: Found<typeof KubernetesUpgradeManifestStatus>,
): { readonly step: ManifestStep; readonly text: string } | undefined {
  if (manifests?.spec.syncedVersion === version) return undefined;
  if (manifests?.spec.comparedVersion !== version) {
    return { step: "checking", text: "comparing the bootstrap manifests with the cluster" };
  }
  const { lastFatalError } = manifests.spec;
  if (lastFatalError !== "") {
    const text = `the Kubernetes upgrade may still need a manifest step: ${lastFatalError}`;
    return { step: "unknown", text };
  }
  const objects = manifests.metadata.annotations[ANNOTATION_OUT_OF_SYNC] ?? "";
  return {
    step: "pending",
    text: `the Kubernetes upgrade is not complete until these manifests are applied: ${objects}; ` +
      `review them with "${sh`batuta ctl cluster manifests ${cluster}`}", then add --apply`,
  };
}

function phaseOf(
  { activity, error, isReverting }: Pick<
    KubernetesRolloutSpec,
    "activity" | "error" | "isReverting"
  >,
): Phase {
  if (error !== "") return Phase.Failed;
  if (activity === "") return Phase.Done;
  return isReverting ? Phase.Reverting : Phase.Upgrading;
}
