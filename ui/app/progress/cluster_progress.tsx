// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the operations that are in progress in a cluster, and the faults that stop them. @module */

import type { ReactNode } from "react";
import {
  type Operation,
  RolloutBlocker_Kind as Blocker,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { isRollout, keyOfOperation } from "../../../resources/cluster/operation_kinds.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Problem } from "../../core/why/why.tsx";
import { useProgress } from "../cluster/progress_hook.ts";
import type { ControlOf } from "./machine_list.tsx";
import { OperationCard } from "./operation_card.tsx";
import { onlyCauses } from "../../../resources/reasons/problem_text.ts";

const MAX_PROBLEMS = 5;

interface ProgressProps {
  readonly id: string;
  /** Shows only these operations, and no link to the Upgrade page. */
  readonly only?: readonly Operation["kind"][];
  readonly controlOf?: ControlOf;
  /** Shown by a dialog, after its change, while the cluster has no operation. */
  readonly otherwise?: ReactNode;
  /** The IDs of the resources that the dialog's change has written; empty if the server chose them. */
  readonly written?: readonly string[] | undefined;
}

/** Beside the result of another change, the Undo of an older patch would seem to undo that change. */
function isOfOtherPatch({ kind, phase, changes }: Operation, written: readonly string[]): boolean {
  if (kind !== "config" || changes.length === 0) return false;
  return written.length === 0
    ? phase === "watching"
    : !changes.some(({ id }) => written.includes(id));
}

/** Renders a card for each operation. */
export function ClusterProgress({ id, only, controlOf, otherwise, written }: ProgressProps) {
  const { navigate } = useHost();
  const progress = useProgress(id);
  if (progress.status === "failed") {
    return <Load of={progress} what="the progress">{() => null}</Load>;
  }
  const { blockers = [], otherFaults = [], secondsLeft = 0 } = progress.value ?? {};
  const operations =
    progress.value?.operations.filter((one) => !written || !isOfOtherPatch(one, written)) ?? [];
  if (otherwise !== undefined && operations.length === 0) {
    const isBehind = progress.status === "loading" || blockers[0]?.kind === Blocker.RECONCILE;
    return isBehind ? <Badge tone="changing">In progress</Badge> : <>{otherwise}</>;
  }
  const isWholePage = only === undefined && otherwise === undefined;
  const link = (label: string, to: string) =>
    isWholePage ? [{ label, run: () => navigate(to) }] : [];
  const manage = link("Manage upgrade", path`/clusters/${id}/upgrade`);
  const review = link("Review manifests", path`/clusters/${id}?tab=workloads`);
  const shown = operations.filter(({ kind }) => only?.includes(kind) ?? true);
  const upgrade = shown.find(({ kind }) => kind === "talos" || kind === "kubernetes");
  const causes = onlyCauses(otherFaults);
  // The estimate covers all rollouts.
  const timed = shown.find(({ kind, phase }) => isRollout(kind) && phase === "progressing");
  return (
    <>
      {causes.length > 0 && !only && (
        <Card title="Why the cluster is not ready">
          <ul className="list">
            {causes.slice(0, MAX_PROBLEMS).map((one) => (
              <Problem key={one.code + one.reason} obstacle={one} />
            ))}
          </ul>
          {causes.length > MAX_PROBLEMS && (
            <p className="muted">Choose “Why?” to see all problems.</p>
          )}
        </Card>
      )}
      {shown.map((operation) => (
        <OperationCard
          key={keyOfOperation(operation, shown)}
          cluster={id}
          operation={operation}
          secondsLeft={operation === timed ? secondsLeft : 0}
          controlOf={controlOf}
          links={operation === upgrade ? manage : operation.kind === "manifests" ? review : []}
        />
      ))}
    </>
  );
}
