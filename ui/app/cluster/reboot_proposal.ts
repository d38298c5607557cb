// SPDX-License-Identifier: AGPL-3.0-or-later

/** The action for the preview dialog that reboots machines one after another. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { planCalls } from "../../core/operations/call_plan.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { ctl } from "../../core/text/safe.ts";

/** Reboots the unlocked machines of a cluster, or of one of its sets. */
export function rebooting(
  id: string,
  set: string,
  rows: readonly MachineRow[],
  powerCycle: boolean,
): Proposal {
  return {
    title: `Reboot ${set || id}`,
    verb: "Reboot",
    async plan(api) {
      const { locked = [], free = [] } = Object.groupBy(
        rows,
        (row) => row.isLocked ? "locked" : "free",
      );
      if (free.length === 0) return { steps: [], problems: ["There is no unlocked machine"] };
      const plan = await planCalls(api, "Reboot", free, { rolling: true, powerCycle });
      // As with the command, nothing is requested unless every machine can be rebooted.
      if (plan.skipped?.length) return { steps: [], problems: plan.skipped };
      const flags = [...set ? ["--set", set] : [], ...powerCycle ? ["--power-cycle"] : []];
      return {
        ...plan,
        skipped: locked.map(({ name }) => `${name}: it is locked`),
        command: ctl("cluster", "reboot", id, ...flags),
        follow: [refOf(Cluster, id)],
      };
    },
  };
}
