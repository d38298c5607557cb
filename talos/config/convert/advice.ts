// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says what to write instead of a v1alpha1 setting that conflicts with a document. @module */

import type { ConfigModel } from "../config_load.ts";
import { isForbidden } from "../patch/forbidden.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { pick } from "../validate/checks.ts";
import { findConflicts } from "../validate/conflicts.ts";

function withoutEquivalent(kind: string): string {
  return `${kind} has no extra volumes; remove the field, or delete that document with ` +
    '"$patch: delete" and set all of its settings, the image included, in the v1alpha1 form';
}

/** The fields that no conversion moves. */
const ADVICE: Readonly<Record<string, string>> = {
  "cluster.apiServer.authorizationConfig":
    "write one KubeAuthorizerConfig document for each authorizer instead",
  "cluster.apiServer.extraVolumes": withoutEquivalent("KubeAPIServerConfig"),
  "cluster.controllerManager.extraVolumes": withoutEquivalent("KubeControllerManagerConfig"),
  "cluster.scheduler.extraVolumes": withoutEquivalent("KubeSchedulerConfig"),
  "cluster.proxy.extraArgs": "kube-proxy ignores most flags from Talos 1.14 on; " +
    'write the settings under "config" in a KubeProxyConfig document instead',
  "cluster.network.cni": 'use the name "flannel" or "none", or "custom" with "urls"',
  "cluster.discovery.registries.kubernetes": "the Kubernetes registry has no document; " +
    "remove the field, and name a discovery service in a DiscoveryServiceConfig document",
};

/** The advice for each conflict, by the message of its validation error. */
export function adviseOnConflicts(model: ConfigModel): ReadonlyMap<string, string> {
  const main = model.find(({ kind }) => kind === MAIN_KIND)?.value;
  return new Map(
    findConflicts(model).map(({ kind, path, message }) => {
      const special = Object.entries(ADVICE)
        .filter(([field]) => field.startsWith(`${path}.`) && pick(main, field) !== undefined)
        .map(([field, advice]) => `${field}: ${advice}`);
      const general = isForbidden(kind)
        ? `remove ${path} from the patch, because the server manages it`
        : `move ${path} into a document with "apiVersion: v1alpha1" and "kind: ${kind}"` +
          (path === "machine.network.hostname" ? ', with "auto: off"' : "");
      return [message, special.join("; ") || general];
    }),
  );
}
