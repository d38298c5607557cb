// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows a cluster after it was created, scaled or deleted, and prints one line for each step. @module */

import { CodedError } from "../../../base/errors.ts";
import { SHOW_WAIT_AFTER_MS } from "../../../base/reason.ts";
import { sh } from "../../../base/shell.ts";
import { oneLine } from "../../../base/words.ts";
import type { LiveView, Resource } from "../../../cosi/resource.ts";
import type { State } from "../../../cosi/state/state.ts";
import { findResource, selectionOf } from "../../../cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_bootstrap_status.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine_status.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_status.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set_node.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { uuidsIn } from "../../../resources/machine/host_names.ts";
import { isInformative, stageOf } from "../../../resources/machine/machine_state.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import { writeOutput } from "../../output_write.ts";
import { acrossRestarts, liveFrames } from "../live_view.ts";
import { readHostNames } from "../machine/name.ts";
import { isSettled, isUpToDate } from "./tree.ts";

/** The options `--no-wait` and `--timeout`. */
export interface WaitOptions {
  readonly wait: boolean;
  readonly timeout: string;
}

/** The end of an operation. A scaling does not wait for the sets and machines that it left alone. */
type Goal =
  | { readonly state: "ready" | "deleted" }
  | { readonly state: "scaled"; readonly untouched: ReadonlySet<string> };

function isAwaited(goal: Goal, id: string): boolean {
  return goal.state !== "scaled" || !goal.untouched.has(id);
}

/** Whether each set has its machines, the new ones are ready, and none is leaving. */
function isReached(view: LiveView, cluster: string, goal: Goal): boolean {
  if (goal.state === "deleted") return view(Cluster).get(cluster)?.metadata.phase !== "tearingDown";
  const [nodes, members] = [view(MachineSetNode), view(ClusterMachineStatus)];
  const bySet = Map.groupBy(nodes.values(), ({ metadata }) => metadata.labels[LABEL_MACHINE_SET]);
  const hasSize = (set: Resource<typeof MachineSet>): boolean =>
    allocationOf(set) === undefined || sizeOf(set) === (bySet.get(set.metadata.id)?.length ?? 0);
  return (goal.state === "scaled" || isSettled(view, cluster)) &&
    nodes.values().every(({ metadata: { id, phase } }) =>
      phase === "running" && (!isAwaited(goal, id) || isUpToDate(members.get(id)))
    ) &&
    members.keys().every((id) => nodes.has(id)) &&
    view(MachineSet).values().every((set) => !isAwaited(goal, set.metadata.id) || hasSize(set));
}

/** The current step of each machine and of the cluster. */
function stepsOf(view: LiveView, cluster: string): Map<string, string> {
  const steps = new Map<string, string>();
  for (const [id, member] of view(ClusterMachineStatus)) {
    const stage = stageOf({ member });
    // Every reboot disconnects a machine. If that lasts, it is shown as a wait.
    steps.set(id, stage === "disconnected" || stage === "unknown" ? "" : `${id}: ${stage}`);
  }
  if (view(ClusterBootstrapStatus).get(cluster)?.spec.bootstrapped) {
    steps.set("etcd", "etcd is bootstrapped");
  }
  if (view(ClusterStatus).get(cluster)?.spec.kubernetesAPIReady) {
    steps.set("api", "the Kubernetes API is ready");
  }
  return steps;
}

/** The error of a machine that gets no configuration. Waiting longer would not help. */
function findInvalidConfig(view: LiveView, goal: Goal): string | undefined {
  const codes = [ConfigReason.InvalidConfig.code, ConfigReason.InvalidConfigPatch.code];
  return view(ControllerWait).values().find(({ spec }) =>
    codes.some((code) => code === spec.code) && view(MachineSetNode).has(spec.itemId) &&
    isAwaited(goal, spec.itemId)
  )?.spec.reason;
}

/** Returns a function that lists the waits that have become worth showing since its last call. */
function createWaitFilter(cluster: string): (view: LiveView) => string[] {
  let since = new Map<string, number>();
  return (view) => {
    const [before, due] = [since, new Set<string>()];
    since = new Map();
    for (const [id, { spec }] of view(ControllerWait)) {
      const isOwn = spec.itemId === cluster ||
        [MachineSet, MachineSetNode, ClusterMachineStatus].some((type) =>
          view(type).has(spec.itemId)
        );
      if (!isOwn || !isInformative(spec) || findReason(spec.code)?.isSummary) continue;
      const key = `${id} ${spec.code}`;
      const startMs = before.get(key) ?? Date.now();
      const isDue =
        Date.now() - startMs >= (spec.severity === "actionRequired" ? 0 : SHOW_WAIT_AFTER_MS);
      if (isDue) due.add(`${spec.itemId} is waiting: ${spec.reason}`);
      since.set(key, isDue ? Infinity : startMs);
    }
    return [...due];
  };
}

/** Prints the progress until the goal is reached. */
export async function followProgress(
  state: State,
  cluster: string,
  goal: Goal,
  timeoutMs: number,
): Promise<void> {
  const untilMs = Date.now() + timeoutMs;
  const patient = acrossRestarts(state, untilMs);
  const names = await readHostNames(patient);
  // A starting machine alternates between two stages, so each line is printed once.
  const said = new Set([""]);
  const say = (text: string): void => {
    if (said.has(text)) return;
    said.add(text);
    writeOutput(`${new Date().toTimeString().slice(0, 8)} ${oneLine(names.inText(text))}\n`);
  };
  // The server delays this read until it has processed the preceding writes.
  await findResource(patient, ClusterStatus, cluster);
  const own = selectionOf({ [LABEL_CLUSTER]: cluster });
  const dueWaits = createWaitFilter(cluster);
  let shown: ReadonlyMap<string, string> | undefined;
  for await (
    const { view } of liveFrames(state, [
      [Cluster],
      [ClusterStatus],
      [ClusterBootstrapStatus],
      [ControllerWait],
      ...[MachineSet, MachineSetNode, ClusterMachineStatus].map((type) => [type, own] as const),
    ])
  ) {
    const steps = stepsOf(view, cluster);
    // Steps from before the operation are not printed.
    shown ??= new Map(
      [...steps].filter(([key]) =>
        goal.state === "deleted" ||
        goal.state === "scaled" && (!view(MachineSetNode).has(key) || !isAwaited(goal, key))
      ),
    );
    for (const [key, text] of steps) if (shown.get(key) !== text) say(text);
    for (const id of uuidsIn([...shown.keys()].join())) {
      if (!steps.has(id)) say(`${id}: left the cluster`);
    }
    shown = steps;
    dueWaits(view).forEach(say);
    if (goal.state !== "deleted" && view(Cluster).get(cluster)?.metadata.phase !== "running") {
      throw new CodedError("notFound", `Cluster "${cluster}" is being deleted`);
    }
    if (isReached(view, cluster, goal)) return;
    const invalid = goal.state === "deleted" ? undefined : findInvalidConfig(view, goal);
    if (invalid !== undefined) {
      throw new CodedError(
        "failedPrecondition",
        `Cluster "${cluster}" waits until its configuration is fixed: ${names.inText(invalid)}`,
      );
    }
    if (Date.now() < untilMs) continue;
    throw new CodedError(
      "deadlineExceeded",
      `Cluster "${cluster}" is not ${goal.state} yet; the server continues, see "${sh`batuta ctl explain cluster ${cluster}`}"`,
    );
  }
}
