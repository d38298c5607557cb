// SPDX-License-Identifier: AGPL-3.0-or-later

/** Previews the undo of a change from the history. @module */

import type { PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isRemovalCancelable } from "../../../resources/cluster/node_removal.ts";
import { planCalls } from "../../core/operations/call_plan.ts";
import { revertPlan } from "../../core/preview/operation.ts";
import type { Proposal } from "../../core/preview/proposal.ts";

/** To undo a removal whose wipe still waits is to cancel it. `name` is shown in place of the ID. */
export function undoProposal(
  { type, id, number, before, cluster }: PastChange,
  name: string,
): Proposal {
  return {
    title: `Undo the change of ${name}`,
    verb: "Undo",
    async plan(api) {
      const node = type === MachineSetNode.type && before
        ? await api.find(MachineSetNode, id)
        : undefined;
      return isRemovalCancelable(node?.metadata)
        ? await planCalls(api, "Cancel removal", [{ id, name, cluster, role: "" }], {})
        : await revertPlan(api, number);
    },
  };
}
