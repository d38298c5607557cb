// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the operations that are in progress in a cluster, and the faults that stop them. @module */

import type { ReactNode } from "react";
import type {
  Operation,
  Operation_Machine as MachineProgress,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Problem } from "../../core/why/why.tsx";
import { useProgress } from "../cluster/progress_hook.ts";
import { aboutDuration } from "../../../lib/base/words.ts";
import { Stepper } from "./stepper.tsx";

const MAX_PROBLEMS = 5;

interface ProgressProps {
  readonly id: string;
  /** Shows only these operations, and no link to the Upgrade page. */
  readonly only?: readonly Operation["kind"][];
  readonly controlOf?: (machine: MachineProgress) => ReactNode;
}

/** Renders a stepper for each operation. */
export function ClusterProgress({ id, only, controlOf }: ProgressProps) {
  const { navigate } = useHost();
  const progress = useProgress(id);
  if (progress.status === "failed") {
    return <Load of={progress} what="the progress">{() => null}</Load>;
  }
  const { operations = [], otherFaults: others = [], secondsLeft = 0 } = progress.value ?? {};
  const upgrade = operations.find(({ kind }) => kind === "talos" || kind === "kubernetes");
  const link = (label: string, to: string) => only ? [] : [{ label, run: () => navigate(to) }];
  const manage = link("Manage upgrade", path`/clusters/${id}/upgrade`);
  const review = link("Review manifests", path`/clusters/${id}?tab=workloads`);
  return (
    <>
      {operations.filter(({ kind }) => only?.includes(kind) ?? true).map((operation) => (
        <Stepper
          key={operation.kind}
          operation={operation}
          controlOf={controlOf}
          actions={operation === upgrade ? manage : operation.kind === "manifests" ? review : []}
        />
      ))}
      {secondsLeft > 0 && <p className="muted">Rollout: {aboutDuration(secondsLeft)} left</p>}
      {others.length > 0 && !only && (
        <Card title="Why the cluster is not ready">
          <ul className="list">
            {others.slice(0, MAX_PROBLEMS).map((one) => (
              <Problem key={one.code + one.reason} obstacle={one} />
            ))}
          </ul>
          {others.length > MAX_PROBLEMS && (
            <p className="muted">Choose “Why?” to see all problems.</p>
          )}
        </Card>
      )}
    </>
  );
}
