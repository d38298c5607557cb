// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether the server reverts the patch behind a failure. In any doubt it leaves that to an
 * operator. Each change is decided once, and the decision is stored before the patch is written.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  type AutoRevert,
  AutoRevert_State as State,
  AutoRevertSchema,
} from "../../../proto/gen/batuta/incident_pb.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  type AutoRevertStatus,
  errorOf,
  type HealthGateFailure,
} from "../../../resources/config/health_gate_failure.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { isProven, isUndoDue, UNDO_POLL_MS, type UndoFacts } from "./undo.ts";

type Failure = Resource<typeof HealthGateFailure>;

/** The inputs of the plan. */
export interface RevertFacts extends UndoFacts {
  readonly current: Resource<typeof AutoRevertStatus> | undefined;
  readonly failures: readonly Failure[];
  /** Of all machines of the cluster; read only during a failure. */
  readonly statuses: readonly Resource<typeof ClusterMachineConfigStatus>[];
  /** By machine, the desired patches that it has not passed with, as after a rollback. */
  readonly missing?: ReadonlyMap<string, readonly string[]>;
  /** The machines whose failure an operator has accepted by locking them. */
  readonly locked: ReadonlySet<string>;
}

/** Completes a pending revert. Without `mayWrite`, it only finds out whether it was written. */
export interface RevertAction {
  readonly pending: AutoRevert;
  readonly mayWrite: boolean;
}

const MAX_KEPT = 20;

/** Plans the AutoRevertStatus of a cluster. */
export function planAutoRevert(
  { metadata }: Resource<typeof Cluster>,
  facts: RevertFacts,
): Plan<typeof AutoRevertStatus, RevertAction> {
  const delayMs = settingsOf(metadata).autoRevertMs;
  if (delayMs === undefined) return { kind: "destroy", reason: "automatic revert is off" };
  const { nowMs } = facts;
  const reverts = facts.current?.spec.reverts ?? [];
  const failing = facts.failures.filter(({ metadata: { id }, spec }) =>
    isProven(spec) && spec.patches.length > 0 &&
    !facts.locked.has(id)
  );
  const isDue = ({ spec }: Failure): boolean => isUndoDue(spec, facts, delayMs);
  const isAbout = ({ patch }: AutoRevert, { spec }: Failure): boolean =>
    spec.patches[0]?.lastChange === patch?.lastChange;
  const kept = { kind: "write", spec: { reverts } } as const;
  const pending = reverts.find(({ state }) => state === State.PENDING);
  if (pending !== undefined) {
    const own = failing.filter((failure) => isAbout(pending, failure));
    return own.length > 0 && !own.some(isDue)
      ? { ...kept, retryAfterMs: UNDO_POLL_MS }
      : { ...kept, action: { pending, mayWrite: own.length > 0 }, retryAfterMs: 0 };
  }
  const open = failing.filter((failure) => !reverts.some((each) => isAbout(each, failure)));
  const next = open.find((failure) => isDue(failure) || findDoubt(failure, facts) !== undefined);
  if (next === undefined) return open.length === 0 ? kept : { ...kept, retryAfterMs: UNDO_POLL_MS };
  const { patches, summary } = next.spec;
  const reason = findDoubt(next, facts) ?? "";
  const added = create(AutoRevertSchema, {
    state: reason === "" ? State.PENDING : State.SKIPPED,
    ...patches[0] && { patch: patches[0] },
    machine: next.metadata.id,
    failure: [summary, errorOf(next.spec)].filter(Boolean).join(": "),
    reason,
    time: timestampFromMs(nowMs),
  });
  return {
    kind: "write",
    spec: { reverts: [...reverts, added].slice(-MAX_KEPT) },
    retryAfterMs: 0,
  };
}

function findDoubt(
  { metadata, spec }: Failure,
  { statuses, missing }: RevertFacts,
): string | undefined {
  const [patch, another] = spec.patches;
  if (another !== undefined) return "several patches have changed";
  if (patch?.manager !== undefined) return `${patch.manager || "a GitOps tool"} manages the patch`;
  if (!patch?.isInDiff) return "the machine's configuration has changed for another reason";
  // The number of a change is its time in microseconds.
  const changedMs = Number(patch.lastChange / 1000n);
  const hasPassed = statuses.some((other) =>
    other.metadata.id !== metadata.id && !missing?.get(other.metadata.id)?.includes(patch.id) &&
    other.metadata.labels[LABEL_MACHINE_SET] === metadata.labels[LABEL_MACHINE_SET] &&
    other.spec.gate === GateState.NONE && instantMs(other.spec.lastChange?.time) >= changedMs
  );
  return hasPassed ? "another machine of the set has passed with the change" : undefined;
}
