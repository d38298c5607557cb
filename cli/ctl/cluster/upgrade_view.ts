// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the plan of an upgrade and the logs of failed machines. @module */

import { oneLine } from "../../../lib/base/words.ts";
import type { LiveView } from "../../../lib/cosi/resource.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import type { ClusterSpec } from "../../../proto/gen/omni/specs_pb.ts";
import { nameOf, planUpgrade } from "../../../resources/cluster/upgrade_summary.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { describeRisk, verdictWordOf } from "../../../resources/risk/risk.ts";
import { isColorTerminal } from "../../output_write.ts";
import { createTable } from "../output/table.ts";

/** A row for each machine, control planes first. */
export function renderPlan(view: LiveView, cluster: string, wanted: ClusterSpec): string {
  const rows = planUpgrade(view, cluster, wanted)
    .map((
      { name, set, talos, kubernetes, treatment },
    ) => [name, set, talos, kubernetes, treatment]);
  return createTable(["machine", "set", "talos", "kubernetes", "plan"], { bold: isColorTerminal() })
    .render(
      rows,
    );
}

/** What the table of machines does not show: warnings, risks, and facts of the whole cluster. */
export function renderNotes({ preview }: ChangePlan): string {
  const { actions = [], risks = [] } = preview ?? {};
  return [
    ...actions.filter(({ count, isWarning }) => count === 0 || isWarning).map((
      { text, isWarning },
    ) => `${isWarning ? "Warning: " : ""}${text}`),
    ...risks.map((risk) =>
      `Risk ${risk.id} (${verdictWordOf(risk.verdict)}): ${describeRisk(risk)}`
    ),
  ].map((line) => `${line}\n`).join("");
}

/** The last log lines of the machines whose upgrade failed. */
export function renderLogs(view: LiveView): string {
  return [...view(MachineUpgrade)].filter(([, { spec }]) => spec.log.length > 0).flatMap((
    [id, { spec }],
  ) => [
    `last log lines of ${oneLine(nameOf(view, id))}:\n`,
    ...spec.log.map((line) => `  ${oneLine(line)}\n`),
  ]).join("");
}
