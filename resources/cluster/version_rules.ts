// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the Talos and Kubernetes versions in a Cluster spec. @module */

import { listedNames } from "../../lib/base/words.ts";
import type { Change, Refuse, Resource } from "../../lib/cosi/resource.ts";
import { isOlderRelease, parseVersion } from "../../lib/lang/version.ts";
import type { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { howToOffer } from "../kubernetes/kubernetes_release.ts";
import { KubernetesRollout } from "../kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import type { Rule, RuleContext } from "../rules.ts";
import { talosOf, whyNoKubernetesOn } from "../talos/compatibility.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../talos/talos_version.ts";
import { ClusterConfigVersion } from "./cluster_identity.ts";
import { ClusterMachine } from "./cluster_machine.ts";
import { whyNoKubernetesChange, whyNoTalosChange } from "./version_change.ts";
import { adviseOnTalosOffer } from "../talos/talos_release.ts";

type ClusterChange = Change<typeof ClusterSpecSchema>;

const MAX_LISTED = 20;

/** Refuses versions that are not offered, are incompatible, or have no valid upgrade path. */
export const checkVersionChoice: Rule<typeof ClusterSpecSchema> = (change, refuse, context) => {
  const { metadata, spec, stored } = change;
  const hasNewTalos = stored?.spec.talosVersion !== spec.talosVersion;
  const hasNewKubernetes = stored?.spec.kubernetesVersion !== spec.kubernetesVersion;
  // Unchanged versions are not validated again.
  if (!hasNewTalos && !hasNewKubernetes) return;
  const machines = context.list(ClusterMachine, { [LABEL_CLUSTER]: metadata.id }).length;
  if (stored !== undefined && machines > 0) {
    // A rollback is allowed even if the previous versions are no longer offered.
    const isBack = context.find(TalosUpgradeStatus, metadata.id)?.spec.lastUpgradeVersion ===
        spec.talosVersion &&
      context.find(KubernetesRollout, metadata.id)?.spec.version === spec.kubernetesVersion;
    if (isBack) return;
    for (const reason of hasNewTalos ? whyNoTalosChange(stored, spec.talosVersion, context) : []) {
      refuse(
        "spec.talosVersion",
        `cannot be changed to this version: ${reason}`,
        spec.talosVersion,
      );
    }
    for (const reason of hasNewKubernetes ? whyNoKubernetesChange(stored, spec, context) : []) {
      refuse(
        "spec.kubernetesVersion",
        `cannot be changed to this version: ${reason}`,
        spec.kubernetesVersion,
      );
    }
  }
  checkOffer(change, refuse, context);
};

function checkOffer(change: ClusterChange, refuse: Refuse, context: RuleContext): void {
  const { talosVersion, kubernetesVersion } = change.spec;
  const offered = context.find(OfferedTalosVersion, talosVersion);
  if (offered === undefined) {
    const known = context.list(OfferedTalosVersion).map(({ metadata }) => metadata.id);
    refuse(
      "spec.talosVersion",
      known.length === 0
        ? "is not offered: talosVersions is empty in the server configuration"
        : `is not offered; available versions: ${known.join(", ")}` +
          adviseOnTalosOffer(talosVersion, known),
      talosVersion,
    );
    return;
  }
  const { compatibleKubernetesVersions: compatible } = offered.spec;
  if (!compatible.includes(kubernetesVersion)) {
    const known = listedNames(compatible.toReversed(), MAX_LISTED);
    const rule = whyNoKubernetesOn(talosOf(offered), kubernetesVersion) === undefined
      ? `is not offered with Talos ${talosVersion} (available: ${known}); ${
        howToOffer(kubernetesVersion)
      }`
      : `is not supported by Talos ${talosVersion}, which supports ${known}`;
    refuse("spec.kubernetesVersion", rule, kubernetesVersion);
  }
  checkDowngrade(change, offered, refuse, context);
}

function checkDowngrade(
  { metadata, spec }: ClusterChange,
  offered: Resource<typeof OfferedTalosVersion>,
  refuse: Refuse,
  context: RuleContext,
): void {
  const { version = "", initialVersion } = context.find(ClusterConfigVersion, metadata.id)?.spec ??
    {};
  const initial = (initialVersion || version).replace(/^v/, "");
  const first = parseVersion(initial);
  const wanted = parseVersion(talosOf(offered));
  if (first === undefined || wanted === undefined) return;
  if (!isOlderRelease(wanted, first)) return;
  const rule = `must not be older than ${initial}, with which the cluster was created`;
  refuse("spec.talosVersion", rule, spec.talosVersion);
}
