// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster status`: the tree of a cluster, once or as it changes. @module */

import { aboutDuration, oneLine, wordsOf } from "../../../lib/base/words.ts";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import {
  type ClusterProgress,
  RolloutBlocker_Kind as Blocker,
  type StatusNode,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { terminalCode, writeOutput } from "../../output_write.ts";
import { progressFrames } from "../answers.ts";
import { getCluster, rowOf } from "./list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readTimeout } from "../usage.ts";
import { acrossRestarts } from "../live_view.ts";
import { readHostNames } from "../machine/name.ts";
import { findResource, newMetadata } from "../../../lib/cosi/typed.ts";
import { create } from "@bufbuild/protobuf";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { formatData, formatItem, timeOrNull } from "../output/print.ts";
import { isData, type OutputOptions } from "../output/formats.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { readProblems } from "../problems.ts";

/** The options of `cluster status`. */
export interface StatusOptions extends ConnectOptions, OutputOptions {
  readonly watch?: boolean;
  readonly wait: boolean | undefined;
  readonly timeout: string;
}

/**
 * Prints the status of a cluster. Keeps updating it indefinitely with `watch`, or until its rollout
 * is complete with `wait` or as text on a terminal. Otherwise prints it once.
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
    let printed = "";
    // A wait continues while the server is away, and its last frame says so.
    const ownProblems = () =>
      readProblems(channel).then(
        (all) => all.filter(({ clusters }) => clusters.includes(cluster)),
        (error) => isLive && codeOf(error) === "unavailable" ? [] : Promise.reject(error),
      );
    for await (const { view, isChanged } of progressFrames({ state, channel }, cluster)) {
      const { phase, blockers: [blocker], tree } = view;
      const timeLeft = view.secondsLeft > 0 ? [`${aboutDuration(view.secondsLeft)} left`] : [];
      const isGone = phase === "";
      const isDone = !isLive || !watch && blocker === undefined;
      const isLast = isDone || isGone || Date.now() >= untilMs;
      if (!isData(output)) {
        const advice = isLast ? (await ownProblems()).flatMap(adviceOf) : [];
        if (tree && (isChanged || isLast)) {
          show((isBrief) => [...draw(tree, isBrief), ...timeLeft, ...advice], isLast);
        }
      } else if (!isGone && (watch ? isChanged : isLast)) {
        const data = await describe(
          acrossRestarts(state, untilMs),
          cluster,
          view,
          await ownProblems(),
        );
        const text = (watch ? formatItem : formatData)(output, data);
        if (text !== printed) writeOutput(printed = text);
      }
      if (!isLast) continue;
      if (isDone || !wait) return;
      if (isGone) throw new CodedError("notFound", `Cluster "${cluster}" was removed`);
      const cause = blocker ? `: ${blocker.message}` : "";
      throw new CodedError(
        "deadlineExceeded",
        `Cluster "${cluster}" is not ready after ${timeout}${cause}`,
      );
    }
  });
}

/** The fields of `cluster list`, and the progress. */
async function describe(
  state: State,
  id: string,
  progress: ClusterProgress,
  problems: readonly Obstacle[],
) {
  const { blockers, operations, tree } = progress;
  // A new cluster has no status for a moment.
  const status = await findResource(state, ClusterStatus, id) ??
    { metadata: newMetadata(ClusterStatus, id), spec: create(ClusterStatus.schema) };
  const machines = tree?.parts.flatMap(({ parts }) => parts).filter(({ id }) => id !== "") ?? [];
  const names = await readHostNames(state);
  return {
    ...rowOf(status, problems),
    rolledOut: blockers.length === 0,
    secondsLeft: progress.secondsLeft || null,
    blockers: blockers.map(({ kind, id, message, isFailure }) => (
      { kind: wordsOf(Blocker[kind]).replaceAll(" ", "-"), id, message, failed: isFailure }
    )),
    operations: operations.map(({ kind, summary, startedMs, steps }) => ({
      kind,
      summary,
      started: timeOrNull(startedMs),
      steps: steps.map(({ label, state, passed, total }) => ({ label, state, passed, total })),
    })),
    nodes: machines.map(({ id, stage, reasons }) => (
      { name: names.inText(id), uuid: id, stage, reasons }
    )),
  };
}

function adviceOf({ needsPerson, reason, nextStep }: Obstacle): string[] {
  return needsPerson
    ? ["", `Action required: ${oneLine(reason)}`, `  Next step: ${oneLine(nextStep)}`]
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

type Show = (render: (isBrief: boolean) => string[], isLast: boolean) => void;

function createAppending(): Show {
  let shown = "";
  return (render) => {
    const text = render(false).join("\n");
    if (text !== shown) writeOutput(`${shown === "" ? "" : "\n"}${text}\n`);
    shown = text;
  };
}

/**
 * Redraws the status in place. Lines that have scrolled off the screen cannot be overwritten, so
 * every frame except the last is cut to the window size.
 */
function createRedrawing(): Show {
  let drawn = 0;
  return (render, isLast) => {
    const size = Deno.consoleSize();
    // Some terminals do not report their size.
    const [width, height] = size.columns < 20 ? [79, 23] : [size.columns - 1, size.rows - 1];
    const piece = new RegExp(`.{1,${width}}`, "gu");
    const wrapped = (isBrief: boolean): string[] =>
      render(isBrief).flatMap((line) => line.match(piece) ?? []);
    let lines = isLast ? render(false) : wrapped(false);
    if (!isLast && lines.length > height) lines = [...wrapped(true).slice(0, height - 1), "…"];
    writeOutput(`${drawn === 0 ? "" : terminalCode(`\x1b[${drawn}A\x1b[J`)}${lines.join("\n")}\n`);
    drawn = lines.length;
  };
}
