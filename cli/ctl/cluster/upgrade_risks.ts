// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the risks of `batuta ctl cluster upgrade`, and acknowledges those that the user accepts. @module */

import { CodedError, codeOf } from "../../../base/errors.ts";
import type { ResourceDraft } from "../../../cosi/state/state.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import {
  requestedDowngrades,
  type UpgradeRequest,
} from "../../../resources/cluster/upgrade_request.ts";
import { describeRisk, unacknowledgedOf, verdictWordOf } from "../../../resources/risk/risk.ts";
import type { Channel } from "../../../rpc/client.ts";
import { writeOutput } from "../../output_write.ts";
import { acknowledgementsOf, applyChange, applyChanges, planChanges } from "../plan/change_set.ts";
import { confirmRisks, type RiskOptions } from "../plan/risks.ts";

/**
 * Must run before the Cluster is written, so that no machine waits for an acknowledgement.
 *
 * @throws CodedError if a risk is certain, or the user does not accept it.
 */
export async function reviewUpgradeRisks(
  channel: Channel,
  cluster: ResourceDraft,
  options: UpgradeRequest & RiskOptions & { readonly dryRun?: boolean },
): Promise<void> {
  const plan = await planChanges(channel, [applyChange(cluster), ...acknowledgementsOf(options)])
    .catch((error) => {
      // A server without change sets has no risk check either.
      if (codeOf(error) !== "unimplemented") throw error;
    });
  // The table of machine sets does not show what holds for the whole cluster.
  for (const { text, count, isWarning } of plan?.preview?.actions ?? []) {
    if (count === 0) writeOutput(`${isWarning ? "Warning: " : ""}${text}\n`);
  }
  const all = plan?.preview?.risks ?? [];
  const requested = requestedDowngrades(all, options);
  const risks = all.filter((risk) => !requested.includes(risk));
  const refused = risks.find(({ verdict }) => verdict === RiskVerdict.REFUSED);
  // A rollback is always written: the machines that have no risk must not wait for the others.
  if (refused !== undefined && !options.abort) {
    throw new CodedError("failedPrecondition", `Cannot upgrade: ${describeRisk(refused)}`);
  }
  const open = options.abort || options.dryRun ? [] : unacknowledgedOf({ risks });
  for (const risk of risks.filter((risk) => !open.includes(risk))) {
    writeOutput(`Risk ${risk.id} (${verdictWordOf(risk.verdict)}): ${describeRisk(risk)}\n`);
  }
  if (options.dryRun) return;
  if (open.length > 0) confirmRisks(open, options);
  const ids = [...requested, ...open].map(({ id }) => id);
  const changes = acknowledgementsOf({ acceptRisk: [...options.acceptRisk ?? [], ...ids] });
  if (changes.length > 0) await applyChanges(channel, changes);
}
