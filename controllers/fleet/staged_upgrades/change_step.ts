// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts a staged change in a cluster: plans it again, and writes it unless it has a new risk.
 *
 * The write is delayed until the cluster's turn, and is made as the account that asked for it.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { draftOf, newMetadata, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { type Risk, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import type { StagedCluster } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import { describeRisk, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { changeOfWrite, progressOfWrite, type StagedWrite } from "./writes.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import type { Actor, ChangePort } from "../../shared/change_port.ts";
import { report, reportBlocker } from "./cluster_progress.ts";

const { ClusterNeedsDecision, StagedUpgradeInProgress } = StagedUpgradeReason;

interface Context {
  readonly state: StateView;
  readonly nowMs: number;
  readonly changes: ChangePort;
  readonly actor: Actor;
}

function acknowledgementOf({ id, cluster }: Risk, comment: string) {
  const content = { labels: { [LABEL_CLUSTER]: cluster }, spec: { comment } };
  const resource = draftOf(RiskAcknowledgement, newMetadata(RiskAcknowledgement, id), content);
  return changeMessageOf({ verb: "update", resource });
}

/** Writes the change. Nobody reads a warning now, so every risk that the user has not seen holds it. */
export async function writeChange(
  entry: StagedCluster,
  staged: StagedWrite,
  { state, nowMs, changes, actor }: Context,
): Promise<void> {
  if (progressOfWrite(state, staged) !== "unwritten") return;
  const change = changeMessageOf(changeOfWrite(state, staged));
  const { preview, fingerprint } = await changes.plan([change], actor);
  // The next reconciliation reports an edit.
  if (progressOfWrite(state, staged) !== "unwritten") return;
  const [refusal] = preview?.problems ?? [];
  if (refusal !== undefined) throw new CodedError("failedPrecondition", refusal.text);
  const risks = (preview?.risks ?? [])
    .filter(({ isExisting, verdict }) => !isExisting && verdict !== RiskVerdict.ACKNOWLEDGED);
  const unseen = risks.find(({ id }) => !staged.write.risks.includes(id));
  if (unseen !== undefined) {
    // The command comes first, because a long message is cut.
    const command = sh`batuta ctl rollout approve ${unseen.id}`;
    const text = describeRisk({ ...unseen, verdict: RiskVerdict.WARNING });
    return reportBlocker(entry, ClusterNeedsDecision(`a risk needs "${command}": ${text}`));
  }
  const accepted = risks.filter(({ verdict }) => verdict === RiskVerdict.UNACKNOWLEDGED)
    .map((risk) => acknowledgementOf(risk, `accepted at the start of ${actor.purpose}`));
  const { plan, failure } = await changes.apply([change, ...accepted], actor, { fingerprint });
  // Something has changed since the plan, so the next attempt decides.
  const problem = plan?.preview?.problems[0] ?? failure;
  if (problem !== undefined) throw new CodedError("aborted", problem.text);
  entry.writtenMs = entry.stepStartedMs = nowMs;
  report(entry, StagedUpgradeInProgress("written"));
}

/** Says why a git source, which writes the change itself, has not done so yet. */
export function awaitSource(entry: StagedCluster, source: string, state: StateView): void {
  const held = peekResource(state, GitSourceStatus, source)?.spec.held
    .find(({ name }) => name === `Cluster ${entry.name}`);
  const command = sh`batuta ctl source status ${source}`;
  if (held === undefined) {
    report(entry, StagedUpgradeInProgress(`waiting for the sync of git source ${source}`));
  } else {
    const text = `git source ${source} holds it (${held.code}); see "${command}"`;
    reportBlocker(entry, ClusterNeedsDecision(text));
  }
}
