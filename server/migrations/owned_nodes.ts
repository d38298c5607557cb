// SPDX-License-Identifier: AGPL-3.0-or-later

import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import type { Migration } from "./migration.ts";

/** Removes the owner of the nodes that the first release took from a class, so that users can delete them. */
export const ownedNodes: Migration = {
  name: "nodes from machine classes",
  async run(state) {
    const owned = state.snapshot(MachineSetNode).filter(({ metadata }) => metadata.owner !== "");
    for (const node of owned) {
      await state.update(node, { owner: node.metadata.owner, newOwner: "" });
    }
    return owned.length;
  },
};
