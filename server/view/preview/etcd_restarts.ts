// SPDX-License-Identifier: AGPL-3.0-or-later

/** Announces the restarts of etcd that a configuration change causes without a reboot. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { Reboot, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { nameSettings } from "../../../talos/config/effects/warnings.ts";
import { counted, type Effect, type PreviewContext } from "./context.ts";
import type { Difference } from "./differences.ts";
import { quorumWarning } from "./quorum_warning.ts";

/** One effect for each cluster, with a warning if its etcd cannot spare a member. */
export function predictEtcdRestarts(
  { after }: PreviewContext,
  differences: readonly (Difference & { readonly reboot: Reboot })[],
): Effect[] {
  const restarts = differences.flatMap(({ cluster, reboot, members, settings = [] }) => {
    const changes = settings.filter(({ effect }) => effect.restartsEtcd);
    if (reboot === Reboot.YES || changes.length === 0) return [];
    return members.filter(({ metadata }) => isControlPlane(metadata))
      .map(({ metadata }) => ({ cluster, metadata, changes }));
  });
  return [...Map.groupBy(restarts, ({ cluster }) => cluster)].flatMap(([cluster, own]) => {
    const ref = refOf(Cluster, cluster);
    const machines = own.map(({ metadata }) => metadata.id);
    const text = `Restarts etcd on ${counted(own, "control plane")} for the change of ` +
      `${nameSettings(own.flatMap(({ changes }) => changes))}` +
      (own.length > 1 ? ", one member at a time." : ".");
    const set = own[0]?.metadata.labels[LABEL_MACHINE_SET] ?? "";
    const warning = quorumWarning(after, set);
    return [
      { ref, weight: Weight.RESTART, machines, text },
      ...warning ? [{ ref, text: warning }] : [],
    ];
  });
}
