// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports what a new Talos version changes for the configuration of a node. @module */

import { modelOf } from "../../../controllers/config/config_text.ts";
import { CheckReason } from "../../../resources/reasons/check.ts";
import { listUpgradeNotes } from "../../../talos/config/upgrade_notes.ts";
import { whyConfigUnfit } from "../../../controllers/lifecycle/upgrade/fitness.ts";
import { isUnknownTalos } from "../../../resources/talos/minors.ts";
import { type CheckLine, lineOfReason, onEachNode } from "../report.ts";
import { type ChangedNode, upgradeOf } from "./changed_node.ts";

/** The upgrade fails with the running configuration, and works with the new one. */
function checkOrder(node: ChangedNode): CheckLine[] {
  const { config, wanted, refusal } = node;
  const upgrade = upgradeOf(node);
  if (wanted === config || refusal !== undefined || isUnknownTalos(upgrade.to)) return [];
  const problem = whyConfigUnfit(config, upgrade);
  if (problem === undefined || whyConfigUnfit(wanted, upgrade) !== undefined) return [];
  const message = `the change fixes a failed pre-check of the upgrade (${problem})`;
  return [lineOfReason("warning", CheckReason.ConfigBeforeUpgrade(message))];
}

/** The warnings for the nodes that have a target version. */
export function reportUpgradeNotes(nodes: readonly ChangedNode[]): CheckLine[] {
  if (nodes.every(({ target }) => target === undefined)) return [];
  const controlPlanes = nodes.filter(({ role }) => role === "controlplane")
    .map(({ wanted }) => modelOf(wanted));
  return onEachNode(nodes, (node) => [
    ...checkOrder(node),
    ...listUpgradeNotes(modelOf(node.wanted), controlPlanes, upgradeOf(node)).map((note) => ({
      ...lineOfReason(
        "warning",
        CheckReason.TalosBehaviorChanges(`Talos 1.${note.minor} ${note.change}`),
      ),
      nextStep: note.advice,
    })),
  ]);
}
