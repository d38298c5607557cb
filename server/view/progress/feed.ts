// SPDX-License-Identifier: AGPL-3.0-or-later

/** Streams the progress of a cluster. Its rollouts come from their stored records. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { peekHolds } from "../../../controllers/shared/holds.ts";
import { SHOW_WAIT_AFTER_MS } from "../../../lib/base/reason.ts";
import { withServerFaults } from "../explain/server_causes.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  ClusterProgressSchema,
  type RolloutBlocker,
  RolloutBlocker_Kind as Kind,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterBootstrapStatus,
  ClusterStatus,
} from "../../../resources/cluster/cluster_statuses.ts";
import { withNames } from "../../../resources/cluster/upgrade_summary.ts";
import { KubernetesManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { listActiveHolds } from "../../../resources/maintenance/active_holds.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { GitSource, isActiveSource } from "../../../resources/git_sources/git_source.ts";
import { managerOf, sourceOfManager } from "../../../resources/git_sources/managed.ts";
import { readRollouts } from "../../../controllers/shared/recorded_rollouts.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import { encodeMessage } from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { derivedFeed } from "../derived_feed.ts";
import { createReader, Explainer } from "../explain/explain.ts";
import { causesOf, groupProblems } from "../explain/problems.ts";
import type { DeclinedSource } from "../explain/declined.ts";
import type { ExplainReader } from "../explain/walk.ts";
import { createFilteredView, readRef } from "../filtered_view.ts";
import type { Feed, Subscription } from "../subscription.ts";
import { listBlockers, machinesOf, type RolloutSources, viewOf } from "./blockers.ts";
import { assignFaults, findProblems, withRebootGrace } from "./faults.ts";
import type { ProgressFacts } from "./operation.ts";
import { listOperations } from "./operations.ts";
import { listPatchStatuses } from "./patches.ts";
import { estimateSecondsLeft } from "./time_left.ts";
import { statusTree } from "./tree.ts";
import { progressOf } from "./upgrades.ts";
import { conclude } from "./verdict.ts";
import { isControlPlaneChanging } from "../fleet/row.ts";
import { byCauseFirst, withRemedies } from "../explain/diagnosis.ts";
import { addActions } from "./actions.ts";

/** The dependencies of a progress feed. */
export interface ProgressSource extends RolloutSources {
  readonly authorizer: Authorizer;
  readonly state: StateCore;
  readonly runtime: RolloutSources["runtime"] & DeclinedSource;
}

/** Filters past changes by the permissions of the feed's caller. */
type Readable = ProgressFacts["readable"];

/** While only the controllers are behind, the first answer waits, so that it is usually final. */
const FIRST_LOOKS = 20;
const LOOK_INTERVAL_MS = 50;
/** No watch reports that a controller's queue has emptied, or that a wait has aged. */
const RECONCILING_EXPIRY_MS = 0;
const BUSY_EXPIRY_MS = 5_000;
const MAX_PROBLEMS = 50;

/** Authorizes the query as a read of the cluster, and returns the function that answers it. */
export function createProgressReader(
  { authorizer, runtime }: ProgressSource,
  id: string,
  { caller, clock }: Pick<Subscription, "caller" | "clock">,
  readable: Readable,
): (state: StateView) => ReturnType<typeof describeCluster> {
  authorizer.allow(caller, "watch", readRef(refOf(Cluster, id)));
  authorizer.allow(caller, "watch", ControllerWait);
  let looks = FIRST_LOOKS;
  return async (state) => {
    // `listBlockers` needs the start of a tick.
    await clock.sleep(1);
    for (; looks > 0; looks--) {
      const cluster = peekResource(state, Cluster, id);
      if (!cluster || listBlockers({ state, runtime }, cluster)[0]?.kind !== Kind.RECONCILE) {
        looks = 0;
      } else await clock.sleep(LOOK_INTERVAL_MS);
    }
    const reader = createReader(
      state,
      createFilteredView(authorizer, state, caller),
      runtime,
      clock.nowMs(),
    );
    return await describeCluster({ state, runtime }, reader, id, readable);
  };
}

/** Authorizes the query, and returns its feed. */
export function progressFeed(
  source: ProgressSource,
  id: string,
  subscription: Subscription,
  readable: Readable,
): Feed {
  const read = createProgressReader(source, id, subscription, readable);
  return derivedFeed(source.state, subscription, async (state) => {
    const progress = await read(state);
    const { blockers = [], operations = [] } = progress;
    const isReconciling = blockers.some(({ kind }) => kind === Kind.RECONCILE);
    const isBusy = blockers.length > 0 || operations.some(({ phase }) => phase !== "watching");
    return {
      content: { case: "progress", value: encodeMessage(ClusterProgressSchema, progress) },
      expiresInMs: isReconciling ? RECONCILING_EXPIRY_MS : isBusy ? BUSY_EXPIRY_MS : undefined,
    };
  });
}

/** The progress of a cluster at one moment, with the details that the reader may see. */
export async function describeCluster(
  sources: RolloutSources,
  reader: ExplainReader,
  id: string,
  readable: Readable,
): Promise<MessageInitShape<typeof ClusterProgressSchema>> {
  const cluster = peekResource(reader, Cluster, id);
  if (cluster === undefined) {
    const blockers = [{ kind: Kind.READINESS, message: "the cluster does not exist" }];
    return { blockers, tree: { text: `cluster ${id}: removed` } };
  }
  const [view, { nowMs }, { phase }] = [viewOf(reader, id), reader, cluster.metadata];
  const machines = machinesOf(view).flatMap(({ id }) => reader.findMachine(id) ?? []);
  // Every caller gets the same verdict, but only the details that it may read.
  const blockers = listBlockers(sources, cluster).map((one): RolloutBlocker =>
    one.kind === Kind.MANIFESTS && !view(KubernetesManifestGroup).has(one.id)
      ? { ...one, id: "", message: "a manifest group is not applied" }
      : { ...one, message: withNames(view, one.message) }
  );
  const facts: ProgressFacts = {
    cluster,
    view,
    reader,
    rows: new Map(machines.map((row) => [row.id, row])),
    state: sources.state,
    mayRead: reader.has,
    readable,
    rollouts: readRollouts(sources.state, id),
    unconfigured: new Set(blockers.flatMap((one) => one.kind === Kind.CONFIG ? one.id : [])),
    nowMs,
  };
  const operations = listOperations(facts);
  const isRunning = operations.some(({ phase }) => phase !== "watching");
  const rows = isRunning ? withRebootGrace(facts, nowMs) : facts.rows;
  const isIdle = !isRunning && blockers.every(({ kind }) => kind === Kind.RECONCILE);
  const causes = isIdle ? [] : causesOf(await new Explainer(reader).explain(refOf(Cluster, id)));
  const problems = groupProblems(withServerFaults(reader, causes), nowMs);
  const obstacles = await withRemedies(reader, problems.slice(0, MAX_PROBLEMS));
  const others = assignFaults(facts, operations, findProblems(obstacles, rows, operations), rows);
  for (const operation of operations) {
    conclude(facts, operation, obstacles);
    await addActions(facts, operation);
  }
  const isHeld = blockers.some(({ isFailure }) => isFailure) ||
    operations.some(({ obstacle }) => obstacle !== undefined);
  const status = view(ClusterStatus).get(id)?.spec;
  const source = sourceOfManager(managerOf(cluster.metadata) ?? "") ?? "";
  return {
    phase,
    blockers,
    operations,
    tree: statusTree(facts, reader, blockers),
    upgrade: progressOf(view, cluster),
    secondsLeft: isIdle || isHeld ? 0 : estimateSecondsLeft(facts),
    holds: listActiveHolds(id, peekHolds(sources.state, id), nowMs),
    patches: listPatchStatuses(facts, operations),
    milestones: [
      ...view(ClusterBootstrapStatus).get(id)?.spec.bootstrapped ? ["etcd is bootstrapped"] : [],
      ...status?.kubernetesAPIReady ? ["the Kubernetes API is ready"] : [],
    ],
    isControlPlaneChanging: isControlPlaneChanging(machines),
    activeSource: isActiveSource(peekResource(sources.state, GitSource, source)?.spec, nowMs)
      ? source
      : "",
    longWaits: obstacles.filter(({ code, since, needsPerson }) =>
      since > 0 && !findReason(code)?.isSummary &&
      (needsPerson || nowMs - since * 1000 >= SHOW_WAIT_AFTER_MS)
    ),
    otherFaults: phase === "running" && !status?.ready ? others.sort(byCauseFirst) : [],
  };
}
