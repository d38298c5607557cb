// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a commit that a git source holds. Their losses come from its stored plan. @module */

import { listedNames } from "../../../lib/base/words.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import type { GitHandChange } from "../../../proto/gen/batuta/git_source_pb.ts";
import { type Risk, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { managerNameOf } from "../../../resources/git_sources/managed.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { UNDONE } from "../../../resources/reasons/losses.ts";
import {
  commandRemedy,
  type Loss,
  manualRemedy,
  NO_LOSS,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { lossOfRisk } from "../../../resources/reasons/risk_losses.ts";
import { isAdminRisk } from "../../../resources/risk/risk.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { describeEdit, Edit, type HeldCommit, listHeld } from "./owner.ts";
import { MAX_COMMANDS, type Situation } from "./situation.ts";

const ROLLBACK: Loss = {
  loss: "change",
  loses: "the upgrade; each machine that has it reboots, or restarts Kubernetes, to go back",
};

function heldIn({ reader, ref, cluster, code }: Situation): HeldCommit[] {
  if (ref.type === GitSource.type) {
    return listHeld(reader, ref.id).filter((each) => each.code === code).slice(0, MAX_COMMANDS);
  }
  const held = reader.findOwner(cluster)?.held;
  return held ? [held] : [];
}

/** Whether a downgrade only takes back an upgrade that has not finished. */
function isRollback({ reader }: Situation, { cluster, code }: Risk): boolean {
  if (code !== RiskReason.UnrequestedDowngrade.code) return false;
  const { talosVersion, kubernetesVersion } = peekResource(reader, Cluster, cluster)?.spec ?? {};
  const { talos, kubernetes } = reader.findOwner(cluster)?.reverted ?? {};
  return (!talos ||
    peekResource(reader, TalosUpgradeStatus, cluster)?.spec.lastUpgradeVersion !== talosVersion) &&
    (!kubernetes ||
      peekResource(reader, KubernetesUpgradeStatus, cluster)?.spec.lastUpgradeVersion !==
        kubernetesVersion) &&
    Boolean(talos || kubernetes);
}

function lossOfWipes({ reader }: Situation, held: HeldCommit): Loss {
  if (held.deletesData) {
    const effects = held.destructive.join(" ").replace(/\.$/, "");
    return { loss: "data", loses: `what the commit's plan names. ${effects}` };
  }
  const names = held.wipedMachines.map((id) => reader.findMachine(id)?.name || id);
  return { loss: "disk", loses: `the local volumes of ${listedNames(names)}, by a wipe` };
}

/** The commands that let a held commit go on. */
export function approveCommit(situation: Situation): Remedy[] {
  return heldIn(situation).flatMap((held) => {
    const { source, commit, confirmation, wipedMachines } = held;
    if (confirmation !== "") {
      return commandRemedy(
        `Let an Admin approve commit ${commit} of git source ${source}.`,
        ["rollout", "approve", `source/${source}/${confirmation}`],
        lossOfWipes(situation, held),
        wipedMachines.map((id) => ({ id })),
      );
    }
    // No approval helps while another risk is certain.
    if (held.risks.some(({ verdict }) => verdict === RiskVerdict.REFUSED)) return [];
    return held.risks.slice(0, MAX_COMMANDS).map((risk) =>
      commandRemedy(
        `${isAdminRisk(risk.id) ? "Let an Admin approve" : "Approve"} commit ${commit} of git ` +
          `source ${source}, although ${risk.message}.`,
        ["rollout", "approve", risk.id],
        isRollback(situation, risk) ? ROLLBACK : lossOfRisk(risk.code),
      )
    );
  });
}

function listEdits({ added, removed, sizes }: GitHandChange): string[] {
  return [
    ...Object.entries(added).flatMap(([set, { ids }]) => {
      const gone = removed[set]?.ids ?? [];
      return ids.map((id, at) => gone[at] ? Edit.replace(gone[at], id) : Edit.add(id, set));
    }),
    ...Object.entries(sizes).map(([set, size]) => Edit.resize(set, size)),
  ];
}

/** The edits after which a commit is no longer held. */
export function correctCommit(situation: Situation): Remedy[] {
  return heldIn(situation).flatMap(({ source, commit, file, confirmation, handChange, risks }) => {
    const owner = { manager: managerNameOf(source), file };
    if (handChange !== undefined) {
      const edit = describeEdit(owner, listEdits(handChange).join(", "));
      return manualRemedy(`Keep the change that was made by hand. ${edit}`, "commitEdit", NO_LOSS);
    }
    if (confirmation !== "") {
      const edit = describeEdit(owner, `undo what commit ${commit} removes`);
      return manualRemedy(`Keep the data, if its loss is not intended. ${edit}`, "manual", UNDONE);
    }
    return risks.slice(0, MAX_COMMANDS).map((risk) => {
      const edit = describeEdit(owner, risk.advice);
      return isRollback(situation, risk)
        ? manualRemedy(`Finish the upgrade instead. ${edit}`, "manual", {
          loss: "availability",
          loses: "each remaining machine in turn, while it is upgraded",
        })
        : manualRemedy(`Correct commit ${commit}. ${edit}`, "manual", UNDONE);
    });
  });
}
