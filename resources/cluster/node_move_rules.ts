// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates the move of a worker to another machine set: an update of its MachineSetNode's set label.
 * The machine keeps running, and gets the new set's patches and extensions in an ordinary rollout.
 *
 * @module
 */

import { sh } from "../../lib/base/shell.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import type { MachineSetNodeSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { ConfigVerification } from "../config/config_verification.ts";
import { HealthGateFailure } from "../config/health_gate_failure.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
} from "../labels.ts";
import { MachineStatus } from "../machine/machine.ts";
import { MachineUpgrade } from "../machine/machine_upgrade.ts";
import type { Rule, RuleContext } from "../rules.ts";
import { Cluster } from "./cluster.ts";
import { MachineSet } from "./machine_set.ts";
import { MachineSetSlots } from "./machine_set_statuses.ts";

/** Whether two versions of a MachineSetNode are in different sets. */
export function isMove(before: Metadata | undefined, after: Metadata | undefined): boolean {
  return before !== undefined && after !== undefined &&
    before.labels[LABEL_MACHINE_SET] !== after.labels[LABEL_MACHINE_SET];
}

/**
 * A move frees the machine's rollout slot. A failed machine may move, which can be its fix, unless
 * another machine would get the slot or become the canary.
 */
function findRolloutBlocker(
  id: string,
  cluster: string,
  set: string,
  context: RuleContext,
): string | undefined {
  const { slots = [], reason = "" } = context.find(MachineSetSlots, set)?.spec ?? {};
  if (!slots.some(({ machine }) => machine === id)) return undefined;
  if (!context.find(HealthGateFailure, id) && !context.find(MachineUpgrade, id)?.spec.failure) {
    return "a rollout is changing it; try again when it has passed the health gate";
  }
  const isAwaited = reason !== "" ||
    context.list(ConfigVerification, { [LABEL_CLUSTER]: cluster }).some(({ spec }) =>
      spec.canary === id
    );
  return isAwaited
    ? "its last change has failed, and another machine would get that change; fix or revert it first"
    : undefined;
}

function findBlocker(
  { id, phase, labels, annotations }: Metadata,
  context: RuleContext,
): string | undefined {
  const [cluster = "", set = ""] = [labels[LABEL_CLUSTER], labels[LABEL_MACHINE_SET]];
  if (phase !== "running" || context.isLeaving(MachineSet, set)) return "it is being removed";
  if (ANNOTATION_MACHINE_LOCKED in annotations) {
    return `it is locked; run "${sh`batuta ctl rollout resume ${id}`}"`;
  }
  if (ANNOTATION_CLUSTER_LOCKED in (context.find(Cluster, cluster)?.metadata.annotations ?? {})) {
    return `cluster "${cluster}" is locked`;
  }
  if (ANNOTATION_REPLACE in annotations || ANNOTATION_REPLACES in annotations) {
    return "it is part of a replacement; wait until that has finished";
  }
  if (context.find(MachineStatus, id)?.metadata.labels[LABEL_MACHINE_REQUEST_SET] === set) {
    return `a provider has made it for machine set "${set}", and destroys it with that set`;
  }
  return findRolloutBlocker(id, cluster, set, context);
}

/** Checks that the machine may leave its set. The new set is checked as for a new machine. */
export const checkMove: Rule<typeof MachineSetNodeSpecSchema> = (
  { metadata, stored },
  refuse,
  context,
) => {
  if (stored === undefined || !isMove(stored.metadata, metadata)) return;
  const blocker = findBlocker(stored.metadata, context);
  if (blocker !== undefined) refuse("the machine", `cannot move to another set: ${blocker}`);
};
