// SPDX-License-Identifier: AGPL-3.0-or-later

/** The rules of each kind of document. @module */

import { type DocumentCheck } from "./checks.ts";
import { CONTAINER_CHECKS } from "./containers.ts";
import { HOST_RESOURCE_CHECKS } from "./host_resources.ts";
import { KUBERNETES_CHECKS } from "./kubernetes.ts";
import { LINK_CHECKS } from "./links.ts";
import { NETWORK_CHECKS } from "./network.ts";
import { STORAGE_CHECKS } from "./storage.ts";
import { SYSTEM_CHECKS } from "./system.ts";
import { VIRTUAL_MACHINE_CHECKS } from "./virtual_machines.ts";
import { VOLUME_CHECKS } from "./volumes.ts";

/** The check of each kind that has rules of its own, except for `v1alpha1`. */
export const DOCUMENT_CHECKS: Readonly<Record<string, DocumentCheck>> = {
  ...VOLUME_CHECKS,
  ...STORAGE_CHECKS,
  ...LINK_CHECKS,
  ...NETWORK_CHECKS,
  ...KUBERNETES_CHECKS,
  ...SYSTEM_CHECKS,
  ...CONTAINER_CHECKS,
  ...HOST_RESOURCE_CHECKS,
  ...VIRTUAL_MACHINE_CHECKS,
};

/** The kinds of which Talos accepts every document that it can decode. */
export const KINDS_WITHOUT_RULES: readonly string[] = [
  "ImageCacheConfig",
  "KubeAuditPolicyConfig",
  "KubeAuthenticationConfig",
  "KubeCoreDNSConfig",
  "KubeSpanEndpointsConfig",
  "NetworkDefaultActionConfig",
  "PCIDriverRebindConfig",
  "SecurityProfileConfig",
  "TrustedRootsConfig",
  "UdevRulesConfig",
];
