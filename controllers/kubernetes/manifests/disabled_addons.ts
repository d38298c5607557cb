// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds Flannel and kube-proxy after a patch has disabled them: Talos deletes no manifests. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { type ReaderOf, unread } from "../../../lib/cosi/inputs.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { valueAt } from "../../../adapters/kubernetes/objects.ts";
import type { ObjectName } from "../../../lib/lang/yaml/manifests.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { appliedOf } from "../../safety/config_risk/machine_facts.ts";
import { RUNNING_CONFIG_STATUSES } from "../../shared/rollout_inputs.ts";

/** The inputs of {@linkcode findAddons}. */
export const ADDON_INPUTS = {
  ...KUBERNETES_TARGET_INPUTS,
  configs: unread(RUNNING_CONFIG_STATUSES),
};

const DAEMON_SETS = "/apis/apps/v1/namespaces/kube-system/daemonsets";

/**
 * The DaemonSets of Talos that may exist, and the disabled ones that were just seen.
 *
 * @param known The `addons` of the last call.
 */
export async function findAddons(
  cluster: string,
  known: readonly string[],
  reader: ReaderOf<typeof ADDON_INPUTS>,
  { kubernetes, signal }: {
    readonly kubernetes: Pick<KubernetesApi, "list">;
    readonly signal: AbortSignal;
  },
): Promise<{ addons: string[]; disabledAddons: string[] }> {
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const planes = await reader.list(ClusterMachineConfigStatus, { labels });
  const enabled = new Set(planes.flatMap((status) => appliedOf(status).addons));
  const disabled = known.filter((name) => !enabled.has(name));
  const target = disabled.length > 0 && await findKubernetesTarget(cluster, reader);
  const objects = target &&
    await kubernetes.list(target, DAEMON_SETS, { signal }).catch((error) => {
      if (codeOf(error) !== "unavailable") throw error;
    });
  if (!objects) return { addons: [...enabled, ...disabled], disabledAddons: [] };
  const left = disabled.filter((name) =>
    objects.some((object) => valueAt(object, "metadata", "name") === name)
  );
  return { addons: [...enabled, ...left], disabledAddons: left };
}

/**
 * The DaemonSets that a sync deletes although Talos has not marked them as its own: before 1.13 it
 * kept no inventory. Their roles and ConfigMaps stay, because a user's own Flannel may use them.
 */
export function listDisabledObjects(disabledAddons: readonly string[]): ObjectName[] {
  return disabledAddons.map((name) => ({
    group: "apps",
    kind: "DaemonSet",
    namespace: "kube-system",
    name,
  }));
}
