// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster status`: the tree of a cluster, once or as it changes. @module */

import { aboutDuration, oneLine, wordsOf } from "../../../lib/base/words.ts";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import {
  type ClusterProgress,
  RolloutBlocker_Kind as Blocker,
  type StatusNode,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { writeOutput } from "../../output_write.ts";
import { progressFrames } from "../answers.ts";
import { holdsData, renderHolds } from "../rollout/render.ts";
import { getCluster, rowOf } from "./list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readTimeout } from "../usage.ts";
import { acrossRestarts } from "../live_view.ts";
import { readHostNames } from "../machine/name.ts";
import { ListService } from "../../../proto/gen/batuta/lists_pb.ts";
import { askServer } from "../questions.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { formatData, formatItem, timeOrNull } from "../output/print.ts";
import { isData, type OutputOptions } from "../output/formats.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { readProblems } from "../problems.ts";
import { createRedrawing, type Show } from "../output/redraw.ts";
import { createLogDisplay, findLastingStop, followRollout } from "../rollout/follow.ts";
import { fieldLines, onlyCauses, remedyLines } from "../../../resources/reasons/problem_text.ts";

/** The options of `cluster status`. */
export interface StatusOptions extends ConnectOptions, OutputOptions {
  readonly watch?: boolean;
  readonly wait: boolean | undefined;
  readonly timeout: string;
}

/**
 * Prints the status of a cluster. Keeps updating it indefinitely with `watch`, or until its rollout
 * is complete or rolled back, with `wait` or as text on a terminal. Otherwise prints it once. A
 * wait without a terminal prints one line for each change, and then the status.
 */
export async function runClusterStatus(
  word: string | undefined,
  options: StatusOptions,
): Promise<void> {
  const { watch = false, wait, timeout, output } = options;
  const untilMs = wait ? Date.now() + readTimeout(timeout) : Infinity;
  const isTerminal = Deno.stdout.isTerminal();
  const isLive = watch || (wait ?? (isTerminal && !isData(output)));
  await withState(options, async (state, channel) => {
    const cluster = await getCluster(state, word);
    const show = isTerminal ? createRedrawing() : createAppending();
    const log = createLogDisplay();
    const lines = (progress: ClusterProgress, isBrief: boolean): string[] => [
      ...progress.tree ? draw(progress.tree, isBrief) : [],
      ...progress.operations.flatMap(({ headline, phase }) =>
        phase === "watching" ? [] : oneLine(headline)
      ),
      ...renderHolds(progress),
      ...progress.secondsLeft > 0 ? [`${aboutDuration(progress.secondsLeft)} left`] : [],
    ];
    // A wait continues while the server is away, and its last frame says so.
    const ownProblems = () =>
      readProblems(channel).then(
        (all) => all.filter(({ clusters }) => clusters.includes(cluster)),
        (error) => isLive && codeOf(error) === "unavailable" ? [] : Promise.reject(error),
      );
    const dataOf = (progress: ClusterProgress) =>
      describe(acrossRestarts(state, untilMs), cluster, progress);
    if (watch && isData(output)) {
      let printed = "";
      for await (const { view, isChanged } of progressFrames({ state, channel }, cluster)) {
        if (view.phase === "") return;
        const text = isChanged ? formatItem(output, await dataOf(view)) : printed;
        if (text !== printed) writeOutput(printed = text);
      }
    }
    const { outcome, view: progress, cause } = await followRollout({ state, channel }, cluster, {
      untilMs,
      isReached: ({ phase, blockers }) =>
        !isLive || phase === "" || !watch && blockers.length === 0,
      findStop: (view) => watch ? undefined : findLastingStop(view),
    }, (view, isLast) => {
      if (isLast || isData(output)) return;
      if (isTerminal || watch) show((isBrief) => lines(view, isBrief), false);
      else log(view, false);
    });
    const isGone = progress.phase === "";
    if (!isData(output)) {
      const advice = onlyCauses(await ownProblems()).flatMap(adviceOf);
      show((isBrief) => [...lines(progress, isBrief), ...advice], true);
    } else if (!isGone) writeOutput(formatData(output, await dataOf(progress)));
    if (!wait) return;
    if (isGone) throw new CodedError("notFound", `Cluster "${cluster}" was removed`);
    if (outcome === "stopped") {
      throw new CodedError("failedPrecondition", `Cluster "${cluster}" needs a person: ${cause}`);
    }
    if (outcome === "reached") return;
    const [blocker] = progress.blockers;
    throw new CodedError(
      "deadlineExceeded",
      `Cluster "${cluster}" is not ready after ${timeout}${blocker ? `: ${blocker.message}` : ""}`,
    );
  });
}

/** The fields of `cluster list`, and the progress. */
async function describe(
  state: State,
  id: string,
  progress: ClusterProgress,
) {
  const { blockers, operations, tree } = progress;
  const machines = tree?.parts.flatMap(({ parts }) => parts).filter(({ id }) => id !== "") ?? [];
  const [{ clusters }, names] = await Promise.all([
    askServer(state, ListService, (server) => server.listClusters({ name: id })),
    readHostNames(state, machines.map(({ id }) => id)),
  ]);
  return {
    ...clusters.map(rowOf)[0],
    ...progress.holds.length > 0 && { holds: holdsData(progress) },
    rolledOut: blockers.length === 0,
    secondsLeft: progress.secondsLeft || null,
    blockers: blockers.map(({ kind, id, message, isFailure }) => (
      { kind: wordsOf(Blocker[kind]).replaceAll(" ", "-"), id, message, failed: isFailure }
    )),
    operations: operations.map(({ kind, phase, headline, summary, startedMs, steps }) => ({
      kind,
      phase,
      headline,
      summary,
      started: timeOrNull(startedMs),
      steps: steps.map(({ label, state, passed, total }) => ({ label, state, passed, total })),
    })),
    nodes: machines.map(({ id, stage, reasons }) => (
      { name: names.inText(id), uuid: id, stage, reasons }
    )),
  };
}

function adviceOf(problem: Obstacle): string[] {
  const { reason, nextStep, symptoms, remedies } = problem;
  return [problem, ...symptoms].some(({ severity }) => severity === "actionRequired")
    ? [
      "",
      `Action required: ${oneLine(reason)}`,
      ...fieldLines("Next step", remedies.length > 0 ? "" : nextStep),
      ...remedyLines(problem),
    ]
    : [];
}

/** The lines of the tree; `isBrief` leaves out the idle machines. */
function draw({ text, reasons, parts }: StatusNode, isBrief: boolean): string[] {
  const children = [
    ...reasons.map((reason) => [`! ${oneLine(reason)}`]),
    ...parts.filter(({ isIdle }) => !isBrief || !isIdle).map((part) => draw(part, isBrief)),
  ];
  return [
    oneLine(text),
    ...children.flatMap((lines, index) => {
      const [first, rest] = index === children.length - 1 ? ["└─ ", "   "] : ["├─ ", "│  "];
      return lines.map((line, at) => `${at === 0 ? first : rest}${line}`);
    }),
  ];
}

function createAppending(): Show {
  let shown = "";
  return (render) => {
    const text = render(false).join("\n");
    if (text !== shown) writeOutput(`${shown === "" ? "" : "\n"}${text}\n`);
    shown = text;
  };
}
