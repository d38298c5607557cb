// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Rules of a Cluster: its name, its versions, its lock.
 *
 * @module
 */

import type { Change, Refuse } from "../../cosi/resource.ts";
import { parseVersion } from "../../lang/version.ts";
import type { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../labels.ts";
import { defineRules, hasChanged, onRemoval, onWrite, type Rule } from "../rules.ts";
import { FeaturesConfig } from "../system/features_config.ts";
import { upgradeChoices } from "../talos/upgrade_rules.ts";
import { Cluster } from "./cluster.ts";
import { checkVersionChoice } from "./version_rules.ts";
import { checkBackupSchedule } from "../backup/backup_rules.ts";

type ClusterRule = Rule<typeof ClusterSpecSchema>;
type ClusterChange = Change<typeof ClusterSpecSchema>;

const checkName: ClusterRule = ({ verb, metadata }, refuse) => {
  if (verb !== "create" || /^[\p{L}\p{Nd}_-]+$/u.test(metadata.id)) return;
  refuse("metadata.id", "must hold only letters, digits, - and _", metadata.id);
};

function checkVersion(field: string, version: string, refuse: Refuse): void {
  if (version === "") refuse(field, "is required");
  else if (version.startsWith("v") || parseVersion(version) === undefined) {
    refuse(field, "must be a version such as 1.12.10, without v", version);
  }
}

const checkVersions: ClusterRule = ({ spec }, refuse) => {
  checkVersion("spec.talosVersion", spec.talosVersion, refuse);
  checkVersion("spec.kubernetesVersion", spec.kubernetesVersion, refuse);
};

function isLocked({ metadata }: Pick<ClusterChange, "metadata">): boolean {
  return Object.hasOwn(metadata.annotations, ANNOTATION_CLUSTER_LOCKED);
}

const checkLock: ClusterRule = ({ metadata, spec, stored }, refuse) => {
  // The lock may be taken away together with the change.
  if (stored === undefined || !isLocked(stored) || !isLocked({ metadata })) return;
  if (!hasChanged(stored.spec, spec)) return;
  refuse("spec", `must not change while the annotation ${ANNOTATION_CLUSTER_LOCKED} is set`);
};

const checkLockedRemoval: ClusterRule = ({ metadata }, refuse) => {
  if (!isLocked({ metadata })) return;
  refuse("the cluster", `is locked by the annotation ${ANNOTATION_CLUSTER_LOCKED}`);
};

const checkWorkloadProxy: ClusterRule = ({ spec, stored }, refuse, { list }) => {
  if (!spec.features?.enableWorkloadProxy || stored?.spec.features?.enableWorkloadProxy) return;
  if (list(FeaturesConfig).some(({ spec }) => spec.enableWorkloadProxying)) return;
  refuse(
    "spec.features.enableWorkloadProxy",
    "needs workloadProxy.domain in the configuration of the server",
  );
};

/** Rules of a Cluster. */
export const clusterRules = defineRules({
  type: Cluster,
  form: [
    checkName,
    onWrite(checkWorkloadProxy),
    upgradeChoices(),
    onWrite(checkVersions),
    onWrite(checkLock),
    onWrite(checkBackupSchedule),
    onRemoval(checkLockedRemoval),
  ],
  meaning: [onWrite(checkVersionChoice)],
});
