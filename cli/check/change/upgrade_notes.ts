// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports what a new Talos version changes for the configuration of a node. @module */

import { modelOf } from "../../../controllers/config/config_text.ts";
import { CheckReason } from "../../../resources/reasons/check.ts";
import { listUpgradeNotes } from "../../../talos/config/upgrade_notes.ts";
import { listRejections } from "../../../controllers/lifecycle/upgrade/rejections.ts";
import { type CheckLine, lineOfReason, onEachNode } from "../report.ts";
import type { ChangedNode } from "./changed_node.ts";

/** The warnings for the nodes that have a target version. */
export function reportUpgradeNotes(nodes: readonly ChangedNode[]): CheckLine[] {
  if (nodes.every(({ target }) => target === undefined)) return [];
  const controlPlanes = nodes.filter(({ role }) => role === "controlplane")
    .map(({ wanted }) => modelOf(wanted));
  return onEachNode(nodes, ({ talosVersion: from, target: to = from, config, wanted, refusal }) => {
    const notes = listUpgradeNotes(modelOf(wanted), controlPlanes, { from, to }).map((note) => ({
      ...lineOfReason(
        "warning",
        CheckReason.TalosBehaviorChanges(`Talos 1.${note.minor} ${note.change}`),
      ),
      nextStep: note.advice,
    }));
    const isFit = refusal === undefined && listRejections(wanted, { from, to }).length === 0;
    const [fixed] = isFit && wanted !== config ? listRejections(config, { from, to }) : [];
    const message = `Talos ${to} would refuse the running configuration (${fixed})`;
    return fixed === undefined
      ? notes
      : [lineOfReason("warning", CheckReason.ConfigBeforeUpgrade(message)), ...notes];
  });
}
