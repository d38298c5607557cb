// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says what to write instead of a v1alpha1 setting that conflicts with a document. @module */

import type { ConfigModel } from "../config_load.ts";
import { isForbidden } from "../patch/forbidden.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { pick, pickEntries } from "../validate/checks.ts";
import { findConflicts } from "../validate/conflicts.ts";

function withoutEquivalent(kind: string): string {
  return `${kind} has no extra volumes; remove the field, or delete that document with ` +
    '"$patch: delete" and set all of its settings, the image included, in the v1alpha1 form';
}

/** The fields that no conversion moves. */
const ADVICE: Readonly<Record<string, string>> = {
  "cluster.apiServer.authorizationConfig":
    "write one KubeAuthorizerConfig document for each authorizer instead",
  "cluster.apiServer.extraVolumes": withoutEquivalent("KubeAPIServerConfig") +
    "; from Talos 1.15 on, KubeAuthorizerConfig and KubeAuthenticationWebhookConfig take a " +
    "webhook's kubeconfig without a volume",
  "cluster.controllerManager.extraVolumes": withoutEquivalent("KubeControllerManagerConfig"),
  "cluster.scheduler.extraVolumes": withoutEquivalent("KubeSchedulerConfig"),
  "cluster.proxy.extraArgs": "kube-proxy ignores most flags from Talos 1.14 on; " +
    'write the settings under "config" in a KubeProxyConfig document instead',
  "cluster.etcd.subnet": "write advertisedSubnets instead",
  "cluster.network.cni": 'use the name "flannel" or "none", or "custom" with "urls"',
  "cluster.discovery.registries.kubernetes": "the Kubernetes registry has no document; " +
    "remove the field, and name a discovery service in a DiscoveryServiceConfig document",
};

/** How a cluster gets the documents of Talos 1.14. */
export const RAISE_CONTRACT =
  'raise the cluster\'s contract with "batuta ctl cluster set CLUSTER --contract VERSION"';

const NO_INSTALL_DISK = "either install disk or diskSelector should be defined";

/** The advice for each conflict, by the message of its validation error. */
export function adviseOnConflicts(model: ConfigModel): ReadonlyMap<string, string> {
  const main = model.find(({ kind }) => kind === MAIN_KIND)?.value;
  const isOld = !model.some(({ kind }) => kind === "KubeNetworkConfig" || kind === "KubeletConfig");
  const install = pickEntries(main, "machine.install").map(([field]) => field).join(", ");
  return new Map([
    [
      NO_INSTALL_DISK,
      `from contract 1.14 on the server installs Talos, and cannot use ${install}; set ` +
      "kernel arguments and extensions in the machine's or the cluster's image settings",
    ],
    ...findConflicts(model).map(({ kind, path, message }): [string, string] => {
      if (isOld && kind.startsWith("Kube") && !isForbidden(kind)) {
        return [message, `a setting of ${kind} has no v1alpha1 form; ${RAISE_CONTRACT}`];
      }
      const special = Object.entries(ADVICE)
        .filter(([field]) => field.startsWith(`${path}.`) && pick(main, field) !== undefined)
        .map(([field, advice]) => `${field}: ${advice}`);
      const general = isForbidden(kind)
        ? `remove ${path} from the patch, because the server manages it`
        : `move ${path} into a document with "apiVersion: v1alpha1" and "kind: ${kind}"`;
      return [message, special.join("; ") || general];
    }),
  ]);
}
