// SPDX-License-Identifier: AGPL-3.0-or-later

/** What Talos 1.14 does with a valid configuration that lacks a document. @module */

import { valueAt } from "../../adapters/kubernetes/objects.ts";
import type { Boot } from "../boot/boot.ts";
import { isRecentTalos } from "../versions.ts";

function hasKind({ config }: Boot, wanted: string): boolean {
  return config?.documents.some(({ kind }) => kind === wanted) === true;
}

function hasField({ config }: Boot, ...path: string[]): boolean {
  return config?.documents.some(({ value }) => valueAt(value, "cluster", ...path)) === true;
}

/** Without these inputs, Talos's controllers wait, and leave what they have rendered. */
export function lacksKubeletInputs(boot: Boot): boolean {
  return isRecentTalos(boot.version) && !(
    (hasKind(boot, "KubeNetworkConfig") || hasField(boot, "network")) &&
    (hasKind(boot, "KubeClusterConfig") || hasField(boot, "controlPlane", "endpoint")) &&
    (hasKind(boot, "KubeAPIServerCAConfig") || hasField(boot, "ca"))
  );
}

/** Like {@linkcode lacksKubeletInputs}, for the static pods. */
export function lacksControlPlaneInputs(boot: Boot): boolean {
  const hasOldIssuer = hasField(boot, "serviceAccount") &&
    hasField(boot, "controlPlane", "endpoint");
  return lacksKubeletInputs(boot) || isRecentTalos(boot.version) && !(
        (hasKind(boot, "KubeAggregatorCAConfig") || hasField(boot, "aggregatorCA")) &&
        (hasKind(boot, "KubeServiceAccountConfig") || hasOldIssuer)
      );
}

/** The error with which kube-apiserver rejects the files that Talos has written for it. */
export function apiServerFileError(boot: Boot): string | undefined {
  if (!hasKind(boot, "KubeAPIServerConfig")) return undefined;
  if (!hasKind(boot, "KubeAuthenticationConfig")) {
    return "Error: failed to load authentication configuration: Object 'Kind' is missing in '{}'";
  }
  return hasKind(boot, "KubeAuthorizerConfig")
    ? undefined
    : "Error: authorizers: Required value: at least one authorization mode must be defined";
}
