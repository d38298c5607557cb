// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster status`: the tree of a cluster, once or as it changes. @module */

import type { LiveView } from "../../../cosi/resource.ts";
import { CodedError } from "../../../base/errors.ts";
import type { State } from "../../../cosi/state/state.ts";
import { findResource, selectionOf } from "../../../cosi/typed.ts";
import type { RolloutBlocker } from "../../../proto/gen/batuta/rollout_status_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_status.ts";
import { withNames } from "../../../resources/cluster/upgrade_summary.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import { terminalCode, writeOutput } from "../../output_write.ts";
import { getCluster } from "./list.ts";
import { pollRollout } from "./rollout.ts";
import { isSettled, LABELLED, renderCluster } from "./tree.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { liveFrames } from "../live_view.ts";
import { readWait } from "../usage.ts";

interface StatusOptions extends ConnectOptions {
  readonly watch?: boolean;
  readonly wait?: string;
}

/**
 * Prints the status of a cluster. Keeps updating it indefinitely with `watch`, or until its rollout
 * is complete on a terminal or with `wait`. Otherwise prints it once.
 */
export async function runClusterStatus(
  word: string | undefined,
  options: StatusOptions,
): Promise<void> {
  const { watch = false, wait } = options;
  const untilMs = wait === undefined ? Infinity : Date.now() + readWait("--wait", wait);
  const isTerminal = Deno.stdout.isTerminal();
  const isLive = watch || wait !== undefined || isTerminal;
  await withState(options, async (state, channel) => {
    const cluster = await getCluster(state, word);
    const show = isTerminal ? createRedrawing() : createAppending();
    const poll = pollRollout({ state, channel }, cluster);
    let shown: readonly RolloutBlocker[] | undefined;
    for await (const { view, isChanged } of frames(state, cluster)) {
      const isLate = Date.now() >= untilMs;
      const { blockers } = await poll(isLate);
      const isGone = !view(Cluster).has(cluster);
      const isDone = !isLive || !watch && blockers.length === 0 && isSettled(view, cluster);
      const isLast = isDone || isGone || isLate;
      if (isChanged || isLast || blockers !== shown) {
        show((isBrief) => renderCluster(view, cluster, { isBrief, blockers }), isLast);
      }
      shown = blockers;
      if (!isLast) continue;
      if (isDone || wait === undefined) return;
      if (isGone) throw new CodedError("notFound", `Cluster "${cluster}" was removed`);
      const cause = blockers[0] ? `: ${withNames(view, blockers[0].message)}` : "";
      throw new CodedError(
        "deadlineExceeded",
        `Cluster "${cluster}" is not ready after ${wait}${cause}`,
      );
    }
  });
}

async function* frames(
  state: State,
  cluster: string,
): AsyncGenerator<{ view: LiveView; isChanged: boolean }> {
  // The server delays this read until it has processed the preceding writes.
  await findResource(state, ClusterStatus, cluster);
  const own = selectionOf({ [LABEL_CLUSTER]: cluster });
  yield* liveFrames(state, [
    [Cluster],
    [ClusterStatus],
    [ControllerWait],
    ...LABELLED.map((type) => [type, own] as const),
  ]);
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
