// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the change of `rollout resume --accept-downtime`. @module */

import { create } from "@bufbuild/protobuf";
import { describeRollout } from "../../../controllers/shared/recorded_rollouts.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { RolloutControlSchema } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { parseAcceptedWorkloads } from "../../../resources/cluster/workload_names.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import { keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import type { Expansion } from "./expansion.ts";
import { describeRemaining, editControls, noteOn, storeControls } from "./rollout_maintenance.ts";
import {
  isUnended,
  listRollouts,
  refuse,
  type Target,
  type VerbContext,
} from "./rollout_target.ts";

const MAX_NAMES = 100;

/** Lets workloads lose their last ready replica in the target's rollouts or drains. It lifts no hold. */
export function expandAcceptance(context: VerbContext, target: Target): Expansion {
  const { id } = target.cluster.metadata;
  const workloads = parseAcceptedWorkloads(context.request.acceptDowntime);
  const open = listRollouts(context.state, id).filter(isUnended);
  const controls = editControls(context, id, [], {});
  const notes = [...new Set(findKeys(context, target, workloads))].map((key) => {
    const own = open.find(({ change }) => keyOfChange(change) === key);
    const rollout = own?.stored.id ?? key;
    const at = controls.findIndex((each) => each.rollout === rollout);
    const [before = create(RolloutControlSchema, { rollout })] = at < 0
      ? []
      : controls.splice(at, 1);
    const acceptedWorkloads = [...new Set([...before.acceptedWorkloads, ...workloads])];
    controls.splice(at < 0 ? controls.length : at, 0, { ...before, acceptedWorkloads });
    const text = `Lets ${own ? describeRollout(own) : "the present drain"} take all replicas of ${
      listedNames(workloads, MAX_NAMES)
    } down, despite PodDisruptionBudgets.`;
    return noteOn(id, text, Weight.RESTART);
  });
  return {
    changes: storeControls(context, id, controls),
    notes: [...notes, ...describeRemaining(context, id, { controls }, "all")],
  };
}

/** A cluster stands for the drains that these workloads hold, or else for its only operation. */
function findKeys(context: VerbContext, target: Target, workloads: readonly string[]): string[] {
  const [{ state }, { id }] = [context, target.cluster.metadata];
  const { drains = [] } = peekResource(state, ClusterDrainStatus, id)?.spec ?? {};
  const open = (target.kind === "rollouts" ? target.rollouts : listRollouts(state, id)).filter(
    isUnended,
  );
  const ofRollouts = open.map(({ change }) => keyOfChange(change));
  const isNamed = target.kind === "machine"
    ? ({ machine }: typeof drains[number]) => machine === target.node.metadata.id
    : ({ stoppedBy, heldByBudget }: typeof drains[number]) =>
      [...stoppedBy, ...heldByBudget].some((name) => workloads.includes(name));
  let keys = target.kind === "rollouts"
    ? ofRollouts
    : drains.filter(isNamed).flatMap(({ keys }) => keys);
  if (target.kind === "cluster" && keys.length === 0) {
    keys = [...new Set([...ofRollouts, ...drains.flatMap(({ keys }) => keys)])];
    if (keys.length > 1) {
      const choices = open.map((each) =>
        `\n  ${describeRollout(each)}: ${
          ctl(
            "rollout",
            "resume",
            `${id}/${each.stored.id}`,
            "--accept-downtime",
            workloads.join(","),
          )
        }`
      );
      throw refuse(
        context,
        `cluster "${id}" has several operations; name a rollout, or the machine that is drained${
          choices.join("")
        }`,
      );
    }
  }
  if (keys.length > 0) return keys;
  throw refuse(
    context,
    "no such rollout or drain is in progress, and downtime is accepted only for one that has started",
    "notFound",
  );
}
