// SPDX-License-Identifier: AGPL-3.0-or-later

/** The pauses and the urgent problems that follow a list. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { peekHolds } from "../../../controllers/shared/holds.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import type { WarningsSchema } from "../../../proto/gen/batuta/lists_pb.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { listActiveHolds } from "../../../resources/maintenance/active_holds.ts";
import {
  ClusterMaintenance,
  RolloutHoldStatus,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import type { HoldState } from "../../../resources/maintenance/hold.ts";
import { findLockNote } from "../../../resources/maintenance/skips.ts";
import { onlyCauses } from "../../../resources/reasons/problem_text.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import { explainOpenProblems } from "../explain/problems_feed.ts";
import { type Question, withFleet } from "./question.ts";

const MAX_PROBLEMS = 3;
const MAX_HOLDS = 10;

/** The open problems that the pages show to the caller, the most urgent first. */
export async function readProblems(question: Question): Promise<Obstacle[]> {
  const { authorizer, caller, clock, getsViews, runtime } = question;
  if (!getsViews || authorizer.readableScope(caller, ControllerWait) === "nothing") return [];
  await runtime.resynced;
  const { obstacles } = await withFleet(
    question,
    (lease) => explainOpenProblems(question, lease, caller, clock.nowMs()),
  );
  return obstacles;
}

function listHolds({ visible, clock }: Question, only: string) {
  const named = only !== "" && peekResource(visible, Cluster, only) !== undefined;
  const isWanted = (id: string): boolean => !named || id === only;
  const holdsOf = (cluster: string, state: HoldState) =>
    listActiveHolds(cluster, state, clock.nowMs()).map((hold) => ({ cluster, ...hold }));
  // A row shows a lock, but not its author and reason.
  const locked = listResources(visible, Cluster).map(({ metadata }) => metadata)
    .filter(({ id, annotations }) =>
      isWanted(id) && findLockNote(annotations[ANNOTATION_CLUSTER_LOCKED])
    );
  const held = [ClusterMaintenance, RolloutHoldStatus].flatMap((type) => visible.snapshot(type))
    .map(({ metadata }) => metadata.id).filter(isWanted);
  return [
    ...holdsOf("", { globalPause: peekHolds(visible, "").globalPause }),
    ...locked.flatMap((cluster) => holdsOf(cluster.id, { cluster })),
    ...[...new Set(held)].flatMap((id) => {
      const spec = peekResource(visible, ClusterMaintenance, id)?.spec;
      const rollouts = peekResource(visible, RolloutHoldStatus, id)?.spec;
      // A closed window is the normal state of a cluster.
      return holdsOf(id, { maintenance: spec && { ...spec, windows: [] }, rollouts });
    }),
  ];
}

/** The urgent ones of these problems, and the holds of one cluster or else of all. */
export function warningsOf(
  question: Question,
  cluster = "",
  problems: readonly Obstacle[] = [],
): MessageInitShape<typeof WarningsSchema> {
  const holds = listHolds(question, cluster);
  return {
    problems: onlyCauses(problems).filter(({ needsPerson, isOutage }) => needsPerson || isOutage)
      .slice(0, MAX_PROBLEMS).map(({ reason, clusters, needsPerson, machine, count }) => (
        { reason, clusters, needsPerson, machines: machine === "" ? 0 : count }
      )),
    holds: holds.slice(0, MAX_HOLDS),
    hasMoreHolds: holds.length > MAX_HOLDS,
  };
}
