// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster status`: the tree of a cluster, once or as it changes. @module */

import { oneLine } from "../../../base/words.ts";
import { CodedError } from "../../../base/errors.ts";
import type { StatusNode } from "../../../proto/gen/batuta/progress_pb.ts";
import { terminalCode, writeOutput } from "../../output_write.ts";
import { progressFrames } from "../answers.ts";
import { getCluster } from "./list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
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
    for await (const { view, isChanged } of progressFrames({ state, channel }, cluster)) {
      const { phase, blockers: [blocker], tree } = view;
      const isGone = phase === "";
      const isDone = !isLive || !watch && blocker === undefined;
      const isLast = isDone || isGone || Date.now() >= untilMs;
      if (tree && (isChanged || isLast)) show((isBrief) => draw(tree, isBrief), isLast);
      if (!isLast) continue;
      if (isDone || wait === undefined) return;
      if (isGone) throw new CodedError("notFound", `Cluster "${cluster}" was removed`);
      const cause = blocker ? `: ${blocker.message}` : "";
      throw new CodedError(
        "deadlineExceeded",
        `Cluster "${cluster}" is not ready after ${wait}${cause}`,
      );
    }
  });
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
