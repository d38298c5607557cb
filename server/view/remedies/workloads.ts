// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a rollout that a replica has stopped. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import {
  type NodeDrain,
  ReplicaFailure_State as State,
  type RolloutWorkloads,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import {
  commandRemedy,
  manualRemedy,
  NO_LOSS,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import { undoByKeys } from "./changes.ts";
import { MAX_COMMANDS, type Situation } from "./situation.ts";
import { sh } from "../../../lib/base/shell.ts";
import { MAY_FAIL_AGAIN } from "../../../resources/reasons/losses.ts";
import { Rollout } from "../../../resources/rollout/rollout.ts";
import { keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";

/** Undoes the changes that have been shown to break a workload. */
export function undoBreaking(situation: Situation): Remedy[] {
  const { rollouts = [] } =
    peekResource(situation.reader, ClusterDrainStatus, situation.cluster)?.spec ?? {};
  const isCause = ({ workloads }: RolloutWorkloads): boolean =>
    workloads.some(({ failure }) => failure?.state === State.CAUSED_BY_CHANGE);
  return undoByKeys(situation, rollouts.filter(isCause).flatMap(({ keys }) => keys));
}

function listDrains({ reader, cluster }: Situation): NodeDrain[] {
  return peekResource(reader, ClusterDrainStatus, cluster)?.spec.drains ?? [];
}

/** The cheapest repair: the controller of a failing pod creates a new one. */
export function deleteFailingPods(situation: Situation): Remedy[] {
  const pods = new Set(listDrains(situation).flatMap(({ failingPods }) => failingPods));
  return [...pods].slice(0, MAX_COMMANDS).map((pod) => {
    const [namespace = "", name = ""] = pod.split("/");
    const command = sh`kubectl delete pod --namespace ${namespace} ${name}`;
    return manualRemedy(
      `Try a new pod in place of the failing one: \`${command}\`.`,
      "fixWorkload",
      NO_LOSS,
    );
  });
}

/** Continues the rollouts whose failed replica has started on another node since. */
export function retryReplicas({ reader, cluster }: Situation): Remedy[] {
  const { rollouts = [] } = peekResource(reader, ClusterDrainStatus, cluster)?.spec ?? {};
  const keys = rollouts.flatMap(({ keys, workloads }) =>
    workloads.some(({ failure }) => failure?.state === State.UNEXPLAINED) ? keys : []
  );
  return listResources(reader, Rollout, { [LABEL_CLUSTER]: cluster })
    .filter(({ spec }) => spec.ended === undefined && keys.includes(keyOfChange(spec.change)))
    .slice(0, 1).map(({ spec }) =>
      commandRemedy(
        "Continue the rollout, because a new replica has started.",
        ["rollout", "resume", `${cluster}/${spec.id}`],
        MAY_FAIL_AGAIN,
      )
    );
}

/** Lets the workloads that hold a drain go down, in this rollout only. */
export function acceptDowntime(situation: Situation): Remedy[] {
  const held = listDrains(situation).flatMap(({ stoppedBy, heldByBudget }) =>
    stoppedBy.length > 0 ? stoppedBy : heldByBudget
  );
  const names = [...new Set(held)];
  if (names.length === 0) return [];
  return [commandRemedy(
    "Accept the downtime, for this rollout only.",
    ["rollout", "resume", situation.cluster, "--accept-downtime", names.join(",")],
    { loss: "protection", loses: `the last ready replica of ${names.join(", ")}` },
  )];
}

/** Continues without waiting for the workloads that fail. */
export function exemptFailing({ reader, cluster, workloads: failing }: Situation): Remedy[] {
  if (failing.length === 0) return [];
  const { exemptWorkloads } = settingsOf(reader.peek(refOf(Cluster, cluster))?.metadata);
  return [commandRemedy(
    "Continue without waiting for the workload.",
    [
      "cluster",
      "set",
      cluster,
      "--exempt-workloads",
      [...new Set([...exemptWorkloads, ...failing])].join(","),
    ],
    {
      loss: "protection",
      loses: `the last ready replica of ${failing.join(", ")}, until you reset the setting`,
    },
  )];
}
