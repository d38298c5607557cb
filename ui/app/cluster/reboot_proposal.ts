// SPDX-License-Identifier: AGPL-3.0-or-later

/** The action for the preview dialog that reboots machines one after another. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { planCalls } from "../../core/operations/call_plan.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { formatList } from "../../core/text/format.ts";
import { ctl } from "../../core/text/safe.ts";

const MAX_NAMES = 10;

/** Reboots the unlocked machines of a cluster, or of one of its sets. */
export function rebooting(
  id: string,
  set: string,
  rows: readonly MachineRow[],
  powerCycle: boolean,
  acceptsDowntime = false,
): Proposal {
  return {
    title: `Reboot ${set || id}`,
    verb: "Reboot",
    async plan(api) {
      const { locked = [], free = [] } = Object.groupBy(
        rows,
        (row) => row.isLocked ? "locked" : "free",
      );
      const furtherMachines = free.map((row) => row.id);
      const [machine] = furtherMachines;
      if (machine === undefined) return { steps: [], problems: ["There is no unlocked machine"] };
      const plan = await planCalls(api, "Reboot", free, { rolling: true, powerCycle });
      // As with the command, nothing is requested unless every machine can be rebooted.
      if (plan.skipped?.length) return { steps: [], problems: plan.skipped };
      const operations = api.client(MachineOperationService);
      const whole = { machine, furtherMachines, rolling: true, powerCycle, namesButtons: true };
      let workloads = await operations.reboot({ ...whole, dryRun: true });
      const acceptDowntime = acceptsDowntime ? workloads.workloadsAtStake : [];
      const request = { ...whole, acceptDowntime };
      const flags = [...set ? ["--set", set] : [], ...powerCycle ? ["--power-cycle"] : []];
      if (acceptDowntime.length > 0) {
        workloads = await operations.reboot({ ...request, dryRun: true });
        flags.push("--accept-downtime", acceptDowntime.join(","));
      }
      const sentences = workloads.effects.map((each) =>
        `${each.charAt(0).toUpperCase()}${each.slice(1)}.`
      );
      const text = `Reboot ${formatList(free.map(({ name }) => name), MAX_NAMES)}`;
      return {
        ...plan,
        steps: [call(text, async () => void await operations.reboot(request))],
        notes: [...plan.notes ?? [], ...sentences],
        // Pods come and go, but the user must have seen each workload that is accepted.
        basis: [...plan.notes ?? [], ...acceptDowntime],
        skipped: locked.map(({ name }) => `${name}: it is locked`),
        command: ctl("cluster", "reboot", id, ...flags),
        follow: [refOf(Cluster, id)],
      };
    },
  };
}
