// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the changes of `rollout resume`. @module */

import { create } from "@bufbuild/protobuf";
import { ctl } from "../../../lib/base/shell.ts";
import { peekControls } from "../../../controllers/shared/holds.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { RolloutHoldStatus } from "../../../resources/maintenance/cluster_maintenance.ts";
import { UpgradeOperationSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ConfigRollback,
  heldPatches,
  listRollbacks,
} from "../../../resources/config/config_rollback.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { endMsOf } from "../../../resources/maintenance/pause.ts";
import {
  describeRollout,
  kindOfChange,
  patchOfChange,
} from "../../../controllers/shared/recorded_rollouts.ts";
import type { Expansion } from "./expansion.ts";
import {
  describeRemaining,
  editControls,
  editMaintenance,
  noteOn,
  readMaintenance,
  storeControls,
} from "./rollout_maintenance.ts";
import { requireStaying, setLock } from "./rollout_skip.ts";
import {
  hasFailed,
  isUnended,
  listChoices,
  listInseparable,
  listRollouts,
  type NamedRollout,
  refuse,
  type Target,
  type VerbContext,
} from "./rollout_target.ts";
import { expandUpgrade } from "./upgrade.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import { keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import { expandAcceptance } from "./rollout_accept.ts";

/** Lifts the hold of the target itself. A failed change is tried again only if the target names it. */
export function expandResume(context: VerbContext, target: Target): Expansion {
  const { id } = target.cluster.metadata;
  if (target.kind === "risk") {
    throw refuse(context, `it is a risk; run "${ctl("rollout", "approve", target.id)}"`);
  }
  if (context.request.acceptDowntime.length > 0) return expandAcceptance(context, target);
  if (context.request.now) return startNow(context, target);
  if (target.kind === "machine") {
    requireStaying(context, target);
    return setLock(target, undefined, `Lets ${target.name} get changes again.`);
  }
  if (target.kind === "rollouts") return resumeRollouts(context, target);
  const before = readMaintenance(context, id);
  const failed = listRollouts(context.state, id).filter(hasFailed).map((each) => {
    const [undo, retry] = ["undo", "resume"].map((verb) =>
      ctl("rollout", verb, `${id}/${each.stored.id}`)
    );
    return {
      ref: refOf(Cluster, id),
      text: `In ${id}, ${
        describeRollout(each)
      } has failed. Undo it with "${undo}", or try it again with "${retry}".`,
    };
  });
  return {
    changes: editMaintenance(context, id, { pause: undefined }),
    notes: [
      noteOn(
        id,
        before.pause
          ? `Ends the pause of cluster ${id}.`
          : `Cluster ${id} has no pause of its own.`,
      ),
      ...describeRemaining(context, id, { maintenance: { ...before, pause: undefined } }, "all"),
      ...failed,
    ],
  };
}

function resumeRollouts(
  context: VerbContext,
  { cluster, rollouts }: Extract<Target, { kind: "rollouts" }>,
): Expansion {
  const { id } = cluster.metadata;
  // After a jump of the clock, a pause holds beyond its end.
  const held = peekResource(context.state, RolloutHoldStatus, id)?.spec.paused ?? [];
  const isPaused = ({ stored }: NamedRollout): boolean =>
    peekControls(context.state, id).some(({ rollout, pause }) =>
      rollout === stored.id && pause &&
      (context.nowMs < endMsOf(pause) || held.some((each) => each.rollout === rollout))
    );
  const paused = rollouts.filter(isPaused);
  if (paused.length === 0) {
    const { notes = [], ...retry } = retryRollouts(context, cluster, rollouts);
    return { ...retry, notes: [...notes, ...describeRemaining(context, id, {}, "all")] };
  }
  const controls = editControls(context, id, paused, { pause: undefined });
  return {
    changes: storeControls(context, id, controls),
    notes: [
      ...paused.map((each) => noteOn(id, `Ends the pause of ${describeRollout(each)}.`)),
      ...describeRemaining(context, id, { controls }, "all"),
    ],
  };
}

function retryRollouts(
  context: VerbContext,
  cluster: Resource<typeof Cluster>,
  rollouts: readonly NamedRollout[],
): Expansion {
  const [{ state }, { id }] = [context, cluster.metadata];
  const held = new Set(
    listResources(state, ConfigRollback, { [LABEL_CLUSTER]: id }).flatMap(({ spec }) =>
      listRollbacks(spec).flatMap(heldPatches)
    ),
  );
  if (rollouts.some(({ change }) => held.has(patchOfChange(change)))) {
    const text = `Tries the rolled back patches again, unchanged: ${
      [...held].join(", ")
    }. They can break a machine again.`;
    return {
      changes: editMaintenance(context, id, {
        patchAttempt: readMaintenance(context, id).patchAttempt + 1,
      }),
      notes: [noteOn(id, text, Weight.RESTART)],
    };
  }
  if (rollouts.some((rollout) => hasFailedReplica(context, id, rollout))) {
    const drainAttempt = (readMaintenance(context, id).drainAttempt ?? 0) + 1;
    const text = "Tries the failed replicas on the changed nodes again. They can fail again.";
    return {
      changes: editMaintenance(context, id, { drainAttempt }),
      notes: [noteOn(id, text, Weight.RESTART)],
    };
  }
  const failed = rollouts.find(hasFailed);
  if (failed === undefined) {
    return {
      changes: [],
      notes: [noteOn(id, "The rollout has no pause of its own, and has not failed.")],
    };
  }
  if (kindOfChange(failed.change) === "talos") {
    const retry = create(UpgradeOperationSchema, { retry: true });
    return expandUpgrade(state, cluster, retry, context.nowMs);
  }
  const undo = ctl("rollout", "undo", `${id}/${failed.stored.id}`);
  throw refuse(
    context,
    `${
      describeRollout(failed)
    } continues by itself when the failed machine recovers; run "${undo}", or skip that machine`,
  );
}

function hasFailedReplica(
  { state }: VerbContext,
  cluster: string,
  { change }: NamedRollout,
): boolean {
  const { rollouts = [] } = peekResource(state, ClusterDrainStatus, cluster)?.spec ?? {};
  return rollouts.some(({ keys, workloads }) =>
    keys.includes(keyOfChange(change)) && workloads.some(({ failure }) => failure)
  );
}

/** Lets one rollout pass the maintenance windows. */
function startNow(context: VerbContext, target: Target): Expansion {
  const { id } = target.cluster.metadata;
  if (target.kind === "machine") {
    throw refuse(context, "--now needs a cluster or a rollout", "invalidArgument");
  }
  const open = listRollouts(context.state, id).filter(isUnended);
  const named = target.kind === "rollouts" ? target.rollouts.filter(isUnended) : open;
  if (named.length > 1) {
    throw refuse(
      context,
      `--now starts one rollout, and cluster "${id}" has several:${
        listChoices(context, id, named)
      }`,
    );
  }
  const [rollout] = named;
  if (rollout === undefined) {
    return {
      changes: [],
      notes: [
        noteOn(id, `No such rollout waits in ${id}.`),
        ...describeRemaining(context, id, {}, "all"),
      ],
    };
  }
  const others = listInseparable(context.state, id, named).filter(({ change }) =>
    patchOfChange(change) !== ""
  ).map(describeRollout);
  if (others.length > 0 && readMaintenance(context, id).windows.length > 0) {
    throw refuse(
      context,
      `it would also start ${
        others.join(", ")
      }, because the server cannot tell which patches the machines have; ` +
        `undo the other patches first, or start everything with "${
          ctl("cluster", "window", "open", id)
        }"`,
    );
  }
  const controls = editControls(context, id, named, { now: true, pause: undefined });
  return {
    changes: storeControls(context, id, controls),
    notes: [
      noteOn(
        id,
        `Lets ${
          describeRollout(rollout)
        } run outside the maintenance windows, behind the health gate.`,
      ),
      ...describeRemaining(context, id, { controls }, "pauses"),
    ],
  };
}
