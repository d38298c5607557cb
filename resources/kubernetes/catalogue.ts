// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../lib/cosi/resource.ts";
import { KubernetesHealthCheck, KubernetesHealthCheckStatus } from "./health_check.ts";
import {
  ImagePullRequest,
  ImagePullStatus,
  KubernetesRollout,
  KubernetesUpgradeStatus,
  KubernetesVersion,
} from "./upgrade.ts";
import { ClusterAffiliates, DiscoveryAffiliateDeleteTask } from "./discovery.ts";
import {
  ClusterKubernetesManifestsStatus,
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  KubernetesUpgradeManifestStatus,
} from "./manifests.ts";
import {
  ClusterKubernetesNodes,
  KubernetesNodeAuditResult,
  KubernetesStatus,
  NodeMetadataStatus,
} from "./nodes.ts";
import { PendingRemoval } from "./pending_removal.ts";
import { ClusterWorkloadProxyStatus, ExposedService, KubernetesServices } from "./services.ts";
import { KubernetesRelease, KubernetesReleaseList } from "./kubernetes_release.ts";
import { KubernetesSession, KubernetesToken } from "./session.ts";
import { UNWRITTEN_KUBERNETES } from "./unwritten.ts";
import { ClusterHealthCheckStatus } from "./health_check_status.ts";

/** The resource types of Kubernetes. */
export const KUBERNETES_TYPES: readonly ResourceType[] = [
  KubernetesVersion,
  KubernetesRelease,
  KubernetesReleaseList,
  KubernetesHealthCheck,
  KubernetesHealthCheckStatus,
  ClusterAffiliates,
  ClusterHealthCheckStatus,
  ClusterKubernetesManifestsStatus,
  ClusterKubernetesNodes,
  ClusterWorkloadProxyStatus,
  DiscoveryAffiliateDeleteTask,
  ExposedService,
  ImagePullRequest,
  ImagePullStatus,
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  KubernetesNodeAuditResult,
  PendingRemoval,
  NodeMetadataStatus,
  KubernetesRollout,
  KubernetesServices,
  KubernetesSession,
  KubernetesStatus,
  KubernetesUpgradeManifestStatus,
  KubernetesUpgradeStatus,
  KubernetesToken,
  ...UNWRITTEN_KUBERNETES,
];
