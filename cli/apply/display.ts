// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the progress: redrawn on a terminal, and else as a log. @module */

import type { Clock } from "../../lib/base/clock.ts";
import type { ClusterProgress } from "../../proto/gen/batuta/progress_pb.ts";
import type { Show } from "../ctl/output/redraw.ts";
import { createRolloutLog } from "../ctl/rollout/log.ts";
import { clockOf, renderOperations } from "../ctl/rollout/render.ts";
import type { ApplyTerminal } from "./ports.ts";

export interface Display {
  show(progress: ClusterProgress): void;
  /** Prints a line with the time of day, below the last frame. */
  note(text: string): void;
  /** Leaves the last frame on the screen. */
  end(): void;
}

/** A terminal that passes all output through `mask`. */
export function maskTerminal(
  terminal: ApplyTerminal,
  mask: (text: string) => string,
): ApplyTerminal {
  const { startRedrawing } = terminal;
  return {
    ...terminal,
    print: (text) => terminal.print(mask(text)),
    ...startRedrawing && {
      startRedrawing(): Show {
        const show = startRedrawing();
        return (render, isLast) => show((isBrief) => render(isBrief).map(mask), isLast);
      },
    },
  };
}

export function createDisplay(terminal: ApplyTerminal, clock: Clock): Display {
  const linesOf = createRolloutLog(() => clock.nowMs());
  const log = (line: string): void => terminal.print(`${clockOf(clock.nowMs())} ${line}`);
  let screen: { readonly show: Show; readonly progress: ClusterProgress } | undefined;
  const draw = (isLast: boolean): void => {
    const { show, progress } = screen ?? {};
    if (progress) show?.((isBrief) => renderOperations(progress, isBrief), isLast);
  };
  const end = (): void => {
    draw(true);
    screen = undefined;
  };
  return {
    end,
    show(progress) {
      if (terminal.startRedrawing === undefined) return linesOf(progress).forEach(log);
      screen = { show: screen?.show ?? terminal.startRedrawing(), progress };
      draw(false);
    },
    note(text) {
      end();
      log(text);
    },
  };
}
