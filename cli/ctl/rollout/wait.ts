// SPDX-License-Identifier: AGPL-3.0-or-later

/** `--wait` of the commands that only write: follows the clusters that the command has touched. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { GitSourceService } from "../../../proto/gen/batuta/git_source_pb.ts";
import type { Operation_Machine } from "../../../proto/gen/batuta/progress_pb.ts";
import { StagedUpgradeService } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { managerOf, sourceOfManager } from "../../../resources/git_sources/managed.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import {
  ClusterMaintenance,
  ClusterRolloutControl,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import { writeOutput } from "../../output_write.ts";
import { progressFrames, type Server } from "../answers.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { firstFrame } from "../live_view.ts";
import { isData, type OutputOptions } from "../output/formats.ts";
import { checkEnding, createLogDisplay, followRollout, type Goal, isCurrent } from "./follow.ts";
import { type Aftermath, describeSettled, settledGoal } from "./goal.ts";
import { untilReadopted } from "./readoption.ts";
import { type Subjects, subjectsOf } from "./subjects.ts";
import { describeStillDown } from "../plan/downtime.ts";
import { unfinished, waitFor } from "../wait.ts";

/** How often the clusters are looked at that are not being followed yet, and how many at once. */
const SURVEY_MS = 10_000;
const SURVEY_SIZE = 16;
const SOURCE_POLL_MS = 5_000;

/** The cluster or the machine that a resource belongs to. A deleted one is known from the plan. */
async function noteOwner(state: State, ref: Ref): Promise<void> {
  const subjects = subjectsOf(state);
  if ([Cluster, ClusterMaintenance, ClusterRolloutControl].some(({ type }) => type === ref.type)) {
    return void subjects.clusters.add(ref.id);
  }
  const stored = await state.get(ref).catch((error) => {
    if (codeOf(error) !== "notFound" && codeOf(error) !== "permissionDenied") throw error;
  });
  const { labels = {} } = stored?.metadata ?? {};
  const cluster = labels[LABEL_CLUSTER];
  if (cluster !== undefined) subjects.clusters.add(cluster);
  else subjects.machines.add(labels[LABEL_MACHINE] ?? ref.id);
}

/** The clusters that the running command has touched. */
export async function listClusters(state: State): Promise<string[]> {
  const { clusters, machines, sources, resources } = subjectsOf(state);
  const refs = resources.values();
  await Promise.all(Array.from({ length: SURVEY_SIZE }, async () => {
    for (const ref of refs) await noteOwner(state, ref);
  }));
  const isManaged = ({ metadata }: { metadata: Parameters<typeof managerOf>[0] }) =>
    sources.has(sourceOfManager(managerOf(metadata) ?? "") ?? "");
  const existing = await findResources(state, Cluster);
  const related = [
    ...machines.size === 0
      ? []
      : (await state.list(MachineSetNode)).filter(({ metadata }) => machines.has(metadata.id)),
    ...sources.size === 0 ? [] : (await state.list(ConfigPatch)).filter(isManaged),
  ];
  for (const { metadata } of related) clusters.add(metadata.labels[LABEL_CLUSTER] ?? "");
  return existing.filter((one) => clusters.has(one.metadata.id) || isManaged(one))
    .map(({ metadata }) => metadata.id);
}

/** The IDs of the patches that the running command has planned or written. */
export function listWrittenPatches({ resources }: Subjects): string[] {
  return [...resources.values()].flatMap(({ type, id }) => type === ConfigPatch.type ? id : []);
}

/** The first of some clusters that needs a person. */
async function findStoppedCluster(server: Server, clusters: readonly string[], goal: Goal) {
  for (let at = 0; at < clusters.length; at += SURVEY_SIZE) {
    const stopped = await Promise.all(
      clusters.slice(at, at + SURVEY_SIZE).map(async (id) => {
        const progress = await firstFrame(progressFrames(server, id));
        return isCurrent(progress) && goal.findStop?.(progress) ? [id] : [];
      }),
    );
    const [first] = stopped.flat();
    if (first !== undefined) return first;
  }
  return undefined;
}

/** Follows one cluster after another, and turns to a later one that needs a person. */
async function followAll(server: Server, clusters: string[], goal: Goal, isQuiet: boolean) {
  const say = isQuiet ? (text: string) => console.error(text.trimEnd()) : writeOutput;
  if (clusters.length + subjectsOf(server.state).stagedUpgrades.size === 0) {
    say("the command has left no rollout to wait for\n");
  }
  for (let [cluster, ...others] = clusters; cluster !== undefined; [cluster, ...others] = others) {
    let [surveyedMs, urgent] = [systemClock.nowMs(), undefined as string | undefined];
    const isReached: Goal["isReached"] = async (progress) => {
      if (await goal.isReached(progress)) return true;
      if (goal.findStop?.(progress) || systemClock.nowMs() - surveyedMs < SURVEY_MS) return false;
      urgent = await findStoppedCluster(server, others, goal);
      surveyedMs = systemClock.nowMs();
      return urgent !== undefined;
    };
    if (clusters.length > 1) say(`cluster ${cluster}:\n`);
    const display = isQuiet ? createLogDisplay(say) : undefined;
    const ending = await followRollout(server, cluster, { ...goal, isReached }, display);
    checkEnding(ending, "The rollout", cluster);
    if (urgent === undefined) {
      const down = await describeStillDown(server.state, cluster);
      say(`${describeSettled(cluster, ending.view)}${down}\n`);
    } else others = [urgent, cluster, ...others.filter((id) => id !== urgent)];
  }
}

/** A machine that the pause has stopped before its call stays in the phase "applying", but is connected. */
async function untilNoneInFlight(server: Server, untilMs: number): Promise<void> {
  const isInFlight = async ({ id, phase }: Operation_Machine): Promise<boolean> =>
    phase === "applying"
      ? !(await findResource(server.state, MachineStatus, id))?.spec.connected
      : phase === "verifying" || phase === "rolling-back";
  const isReached: Goal["isReached"] = async ({ operations }) => {
    const machines = operations.filter(({ kind }) => isRollout(kind)).flatMap(({ machines }) =>
      machines
    );
    return !(await Promise.all(machines.map(isInFlight))).includes(true);
  };
  for (const cluster of await listClusters(server.state)) {
    const goal = { ...settledGoal("rollouts", untilMs), isReached, findStop: () => undefined };
    checkEnding(await followRollout(server, cluster, goal), "The change in flight", cluster);
  }
}

async function untilPoweredOff(state: State, untilMs: number): Promise<void> {
  for (const id of subjectsOf(state).machines) {
    await waitFor(state, {
      untilMs,
      timeout: `Machine "${id}" is still connected after the timeout`,
      isReached: async (state) => !(await findResource(state, MachineStatus, id))?.spec.connected,
    });
  }
}

/** A git source may give its change to one cluster after another. */
async function untilStagesEnd(
  { state, channel }: Server,
  name: string,
  untilMs: number,
): Promise<void> {
  let said = "";
  const isReached = async (): Promise<boolean> => {
    const { sources } = await createClient(GitSourceService, channel).list({});
    const { status } = sources.find((each) => each.name === name) ?? {};
    const { code = "", message = "", stagedUpgrade = "" } = status ?? {};
    if (code === "") return true;
    const { upgrades = [] } = stagedUpgrade === ""
      ? {}
      : await createClient(StagedUpgradeService, channel).list({});
    const waiting = upgrades.find((each) => each.name === stagedUpgrade && each.spec?.needsUser);
    if (waiting !== undefined) {
      const cause = oneLine(waiting.spec?.message ?? "");
      throw new CodedError(
        "failedPrecondition",
        `Staged upgrade "${stagedUpgrade}" of git source "${name}" needs you: ${cause}`,
      );
    }
    if (findReason(code)?.severity !== "progress") {
      const cause = oneLine(message || code);
      throw new CodedError("failedPrecondition", `Git source "${name}" is not in sync: ${cause}`);
    }
    if (message !== said) writeOutput(`${oneLine(said = message)}\n`);
    return false;
  };
  const timeout = unfinished(`The change of git source "${name}"`);
  await waitFor(state, { untilMs, timeout, isReached, everyMs: SOURCE_POLL_MS });
}

/** Waits for what the server does after the command's write. Data on standard output stays alone. */
export function waitAfter(
  options: ConnectOptions & Partial<OutputOptions> & { readonly now?: boolean },
  aftermath: Aftermath,
  untilMs: number,
): Promise<void> {
  return withState(options, async (state, channel) => {
    const subjects = subjectsOf(options);
    if (aftermath === "powerOff") return await untilPoweredOff(state, untilMs);
    if (aftermath === "inFlight") return await untilNoneInFlight({ state, channel }, untilMs);
    if (aftermath === "readoption") return await untilReadopted(state, subjects, untilMs);
    for (const source of subjects.sources) {
      await untilStagesEnd({ state, channel }, source, untilMs);
    }
    const isQuiet = options.output !== undefined && isData(options.output);
    const goal = settledGoal(aftermath, untilMs, listWrittenPatches(subjects), options.now);
    await followAll({ state, channel }, await listClusters(state), goal, isQuiet);
  });
}
