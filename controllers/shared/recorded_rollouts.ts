// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the stored rollouts of a cluster with the records of their machines, and names them. @module */

import { instantMs, type Metadata } from "../../lib/cosi/resource.ts";
import { listResources, type StateView } from "../../lib/cosi/typed.ts";
import {
  type MachineRollout,
  type RolloutChange,
  RolloutChange_Kind as Kind,
  type RolloutSpec,
} from "../../proto/gen/batuta/rollout_record_pb.ts";
import type { RolloutKind } from "../../resources/cluster/operation_kinds.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { findHold, type Hold, type HoldState } from "../../resources/maintenance/hold.ts";
import { isFailing, isUnfinished } from "../../resources/rollout/machine_rollouts.ts";
import {
  continues,
  isAwaited,
  latestRollouts,
  participantsByChange,
  participantsOf,
} from "../../resources/rollout/participants.ts";
import { MachineRolloutStatus, Rollout } from "../../resources/rollout/rollout.ts";

/** The latest rollout of one change. */
export interface RecordedRollout {
  readonly change: RolloutChange;
  /** Absent in the moment between the first record of a machine and the Rollout. */
  readonly stored: RolloutSpec | undefined;
  /** By UUID, the records of the machines for which the change is still desired. */
  readonly records: ReadonlyMap<string, MachineRollout>;
  readonly isOpen: boolean;
}

/** The rollouts whose changes are still desired, oldest first. */
export function readRollouts(state: StateView, cluster: string): RecordedRollout[] {
  const labels = { [LABEL_CLUSTER]: cluster };
  const latest = latestRollouts(listResources(state, Rollout, labels).map(({ spec }) => spec));
  return [...participantsByChange(listResources(state, MachineRolloutStatus, labels))].flatMap(
    ([key, all]) => {
      const last = latest.get(key);
      const isRepeated = last !== undefined && !continues(last, all) &&
        all.some(({ record }) => isAwaited(record));
      const stored = isRepeated ? undefined : last;
      const own = stored
        ? participantsOf(stored, all)
        : all.filter(({ record }) => isUnfinished(record));
      const records = new Map(
        own.flatMap(({ id, record }) => record.isSuperseded ? [] : [[id, record] as const]),
      );
      const isUnended = stored !== undefined && stored.ended === undefined;
      const isOpen = records.values().some((record) =>
        isAwaited(record) || (isUnended && isFailing(record) && !record.isSkipped)
      );
      const change = records.values().next().value?.change;
      return change ? { change, stored, records, isOpen } : [];
    },
  ).sort((a, b) => startMsOf(a) - startMsOf(b));
}

/** When the first machine was queued. */
export function startMsOf({ stored, records }: RecordedRollout): number {
  return instantMs(stored?.started ?? records.values().next().value?.queued);
}

const OPERATIONS: Readonly<Record<Kind, RolloutKind>> = {
  [Kind.CONFIG]: "config",
  [Kind.PATCH]: "config",
  [Kind.SECRET]: "config",
  [Kind.SETTINGS]: "config",
  [Kind.TALOS]: "talos",
  [Kind.IMAGE]: "talos",
  [Kind.KUBERNETES]: "kubernetes",
  [Kind.REBOOT]: "reboot",
  [Kind.ROTATION]: "rotation",
};

/** The kind of the operation that shows a change. */
export function kindOfChange(change: RolloutChange | undefined): RolloutKind {
  return OPERATIONS[change?.kind ?? Kind.CONFIG];
}

/** The ID of the ConfigPatch; empty for any other change. */
export function patchOfChange(change: RolloutChange | undefined): string {
  return change?.kind === Kind.PATCH ? change.subject : "";
}

/** Names a rollout within a sentence, such as "the Talos upgrade to 1.14.1". */
export function describeRollout(
  { change: { kind, subject, revision }, stored }: Pick<RecordedRollout, "change" | "stored">,
): string {
  switch (kind) {
    case Kind.PATCH:
      return `${revision === "" ? "the deletion of " : ""}patch ${stored?.cause?.name || subject}`;
    case Kind.SECRET:
      return `the new value of secret ${subject}`;
    case Kind.SETTINGS:
      return "the change of the settings";
    case Kind.CONFIG:
      return "the configuration change";
    case Kind.TALOS:
      return `the Talos upgrade to ${revision}`;
    case Kind.IMAGE:
      return "the change of extensions or kernel arguments";
    case Kind.KUBERNETES:
      return `the Kubernetes upgrade to ${revision}`;
    case Kind.REBOOT:
      return "the requested reboot";
    case Kind.ROTATION:
      return `the rotation of the ${revision} CA`;
  }
}

/** The hold that keeps a change from starting on a machine. */
export function findRolloutHold(
  holds: HoldState,
  change: RolloutChange | undefined,
  subject: {
    readonly nowMs: number;
    readonly machine: string;
    readonly node?: Metadata | undefined;
  },
): Hold | undefined {
  const [operation, id] = [kindOfChange(change), patchOfChange(change)];
  const isUpgrade = operation === "talos" || operation === "kubernetes";
  const version = change?.kind === Kind.IMAGE
    ? { kind: "image" } as const
    : isUpgrade
    ? { kind: operation, version: change?.revision ?? "" } as const
    : undefined;
  const ofPatch = id === ""
    ? undefined
    : findHold(holds, "includeChange", { ...subject, change: { kind: "patch", id } });
  return findHold(holds, "start", { ...subject, operation, change: version }) ?? ofPatch;
}
