// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates writes to a Cluster: its name, its versions and its lock annotation. @module */

import { sh } from "../../lib/base/shell.ts";
import type { Change, Metadata, Refuse } from "../../lib/cosi/resource.ts";
import { parseVersion } from "../../lib/lang/version.ts";
import type { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { ANNOTATION_CLUSTER_LOCK_GUARD, ANNOTATION_CLUSTER_LOCKED } from "../labels.ts";
import {
  annotationField,
  defineRules,
  hasChanged,
  onRemoval,
  onWrite,
  type Rule,
} from "../rules.ts";
import { FeaturesConfig } from "../system/server.ts";
import { isDetaching, REMOVED_BY_UNLOCK } from "./adoption.ts";
import { checkAdoptionAnnotations, checkDetach, checkImport } from "./adoption_rules.ts";
import { Cluster } from "./cluster.ts";
import { checkClusterProtection } from "./deletion_protection.ts";
import { checkEndpointChange, checkEndpointSyntax, checkTalosName } from "./endpoint_rules.ts";
import { checkImageSources } from "./image_source_rules.ts";
import { checkDiskEncryption } from "./encryption_rules.ts";
import { checkVariableSources } from "../config/assignment_rules.ts";
import { checkSettings } from "./settings_rule.ts";
import { SETTINGS } from "./settings.ts";
import { checkVersionChoice } from "./version_rules.ts";
import { checkBackupSchedule, checkRestoreFrom } from "../backup/backup_rules.ts";
import { checkImageSettings } from "../talos/upgrade_rules.ts";
import { checkUnknownMembers } from "./unknown_members.ts";
import { checkContract } from "./contract_rules.ts";

type ClusterRule = Rule<typeof ClusterSpecSchema>;
type ClusterChange = Change<typeof ClusterSpecSchema>;

/**
 * Clients send the name in a gRPC header, which must be ASCII. A kubeconfig passes it as an argument
 * to `batuta ctl kubetoken get`, which would read a leading "-" as an option.
 */
const checkName: ClusterRule = ({ verb, metadata }, refuse) => {
  if (verb !== "create" || /^\w[\w-]*$/.test(metadata.id)) return;
  const rule = 'must contain only ASCII letters, digits, "-" and "_", and not start with "-"';
  refuse("metadata.id", rule, metadata.id);
};

function checkVersion(field: string, version: string, refuse: Refuse): void {
  if (version === "") refuse(field, "is required");
  else if (version.startsWith("v") || parseVersion(version) === undefined) {
    refuse(field, "must be a version such as 1.12.10, without a leading v", version);
  }
}

const checkVersions: ClusterRule = ({ spec }, refuse) => {
  checkVersion("spec.talosVersion", spec.talosVersion, refuse);
  checkVersion("spec.kubernetesVersion", spec.kubernetesVersion, refuse);
};

function isLocked({ metadata }: Pick<ClusterChange, "metadata">): boolean {
  return Object.hasOwn(metadata.annotations, ANNOTATION_CLUSTER_LOCKED);
}

/**
 * Whether the lock guard annotation is set. The server adds it to a locked cluster that a template
 * manages, and removes it after an unlock.
 */
function isGuarded({ annotations }: Metadata): boolean {
  return Object.hasOwn(annotations, ANNOTATION_CLUSTER_LOCK_GUARD);
}

/** The labels and annotations that unlocking leaves unchanged. */
function keptByUnlock({ labels, annotations }: Metadata): unknown {
  const others = Object.entries(annotations)
    .filter(([key]) => !REMOVED_BY_UNLOCK.includes(key));
  return [Object.entries(labels).sort(), others.sort()];
}

/**
 * Refuses spec changes while the cluster is locked, and accidental removal of the lock. A template
 * rarely has the lock, so a sync would drop it along with any other change.
 */
const checkLock: ClusterRule = ({ metadata, spec, stored }, refuse) => {
  if (stored === undefined || !isLocked(stored)) return;
  const unlock = `run "${sh`batuta ctl cluster unlock ${metadata.id}`}" first`;
  if (hasChanged(stored.spec, spec)) {
    refuse(
      "spec",
      `must not change while the annotation ${ANNOTATION_CLUSTER_LOCKED} is set; ${unlock}`,
    );
  } else if (isLocked({ metadata })) {
    return;
  } else if (isGuarded(stored.metadata) && !isGuarded(metadata)) {
    refuse(
      "the lock",
      `must not be removed by a template sync or another write that replaces all annotations; ${unlock}`,
    );
  } else if (hasChanged(keptByUnlock(stored.metadata), keptByUnlock(metadata))) {
    refuse("the lock", `must not be removed together with other changes; ${unlock}`);
  }
};

const checkLockedRemoval: ClusterRule = ({ metadata }, refuse) => {
  if (!isLocked({ metadata }) || isDetaching(metadata)) return;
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

const checkEmbeddedDiscovery: ClusterRule = ({ spec, stored }, refuse, { list }) => {
  const isNew = spec.features?.useEmbeddedDiscoveryService &&
    !stored?.spec.features?.useEmbeddedDiscoveryService;
  if (!isNew || list(FeaturesConfig).some(({ spec }) => spec.embeddedDiscoveryService)) return;
  refuse(
    "spec.features.useEmbeddedDiscoveryService",
    "needs discovery.enabled: true in the configuration of the server",
  );
};

const checkHealthChecks: ClusterRule = ({ metadata, stored }, refuse, { problemOf }) => {
  const { key } = SETTINGS.healthChecks;
  const text = metadata.annotations[key];
  const problem = text === undefined
    ? undefined
    : problemOf.healthChecks(text, stored?.metadata.annotations[key]);
  if (problem !== undefined) refuse(annotationField(key), problem);
};

const checkHooks: ClusterRule = ({ metadata, stored }, refuse, { problemOf }) => {
  const { key } = SETTINGS.hooks;
  const text = metadata.annotations[key];
  // A script that has failed to read its file writes an empty value.
  if (text?.trim() === "" && stored?.metadata.annotations[key]?.trim()) {
    refuse(annotationField(key), "is empty; to remove the hooks, remove the annotation");
  }
  const problem = text === undefined ? undefined : problemOf.hooks(text);
  if (problem !== undefined) refuse(annotationField(key), problem);
};

/** Rules of a Cluster. */
export const clusterRules = defineRules({
  type: Cluster,
  form: [
    checkName,
    onWrite(checkWorkloadProxy),
    onWrite(checkEmbeddedDiscovery),
    onWrite(checkDiskEncryption),
    onWrite(checkSettings("cluster")),
    onWrite(checkVariableSources),
    onWrite(checkImageSettings),
    onWrite(checkVersions),
    onWrite(checkLock),
    onWrite(checkAdoptionAnnotations),
    onWrite(checkEndpointSyntax),
    onWrite(checkBackupSchedule),
    onWrite(checkRestoreFrom),
    onRemoval(checkLockedRemoval),
  ],
  meaning: [
    onWrite(checkImport),
    onWrite(checkHealthChecks),
    onWrite(checkHooks),
    checkDetach,
    checkClusterProtection,
    onRemoval(checkUnknownMembers),
    onWrite(checkVersionChoice),
    onWrite(checkContract),
    onWrite(checkImageSources),
    onWrite(checkEndpointChange),
    onWrite(checkTalosName),
  ],
});
