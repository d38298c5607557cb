// SPDX-License-Identifier: AGPL-3.0-or-later

/** Words the parts of a preview, each with the machines that it affects. @module */

import type { InstallDisk } from "../../../proto/gen/batuta/disk_pb.ts";
import { type Action, Reboot } from "../../../proto/gen/batuta/preview_pb.ts";
import { count, formatNumber } from "../text/format.ts";
import { verdictWordOf } from "../../../resources/risk/risk.ts";
import type { PreviewResult } from "./preview_result.ts";
import { masked } from "./documents.ts";

/** The server's sentence only counts the machines, so their UUIDs follow it. */
function withMachines(
  text: string,
  { machines, count: total }: Pick<Action, "machines" | "count">,
): string {
  const unnamed = machines.filter((id) => !text.includes(id));
  if (unnamed.length === 0) return text;
  const more = total > machines.length ? ` and ${formatNumber(total - machines.length)} more` : "";
  return `${text} (${unnamed.join(", ")}${more})`;
}

/** Names the overwritten disks of the machines that no action lists. An action lists at most 100. */
function describeOtherDisks(
  actions: readonly Action[],
  disks: Readonly<Record<string, InstallDisk>> = {},
): string[] {
  const listed = new Set(actions.flatMap(({ machines, isWarning }) => isWarning ? [] : machines));
  return Object.entries(disks).filter(([id]) => !listed.has(id))
    .map(([id, { path }]) => `Overwrites ${path} of ${id}.`);
}

const REBOOTS = {
  [Reboot.YES]: "with a reboot",
  [Reboot.NO]: "without a reboot",
  [Reboot.UNKNOWN]: "possibly with a reboot",
};

/** The sentences of a preview. `configurations` has one for each of its `effects`. */
export function describePreview(
  { plan, problems, risks, actions, effects, installDisks }: Omit<
    PreviewResult,
    "clashes" | "isComplete"
  >,
): Record<"refusals" | "skipped" | "risks" | "warnings" | "effects" | "configurations", string[]> {
  const shown = (text: string) => masked(plan, text);
  const said = (isWarning: boolean): string[] =>
    actions.filter((one) => one.isWarning === isWarning).map((one) =>
      shown(withMachines(one.text, one))
    );
  return {
    refusals: problems.map(shown),
    skipped: plan.skipped?.map(shown) ?? [],
    risks: risks.map((risk) => {
      const { id, message, advice, verdict, isExisting } = risk;
      const status = verdictWordOf(verdict) + (isExisting ? ", from an earlier change" : "");
      return `Risk ${id} (${status}): ${withMachines(message, risk)}; ${advice}.`;
    }),
    warnings: said(true),
    effects: [
      ...said(false),
      ...plan.notes?.map(shown) ?? [],
      ...describeOtherDisks(actions, installDisks),
    ],
    configurations: effects.map((effect) =>
      withMachines(`On ${count(effect.count, "machine")}, ${REBOOTS[effect.reboot]}`, effect)
    ),
  };
}
