// SPDX-License-Identifier: AGPL-3.0-or-later

/** Redraws a status in place on a terminal. @module */

import { terminalCode, writeOutput } from "../../output_write.ts";

/** Shows one frame. `isBrief` asks for fewer lines, because the window is too small. */
export type Show = (render: (isBrief: boolean) => string[], isLast: boolean) => void;

/**
 * Lines that have scrolled off the screen cannot be overwritten, so every frame except the last is
 * cut to the window size.
 */
export function createRedrawing(
  write: (text: string) => void = writeOutput,
  sizeOf: typeof Deno.consoleSize = Deno.consoleSize,
): Show {
  let drawn = 0;
  return (render, isLast) => {
    const size = sizeOf();
    // Some terminals do not report their size.
    const [width, height] = size.columns < 20 ? [79, 23] : [size.columns - 1, size.rows - 1];
    const piece = new RegExp(`.{1,${width}}`, "gu");
    const wrapped = (isBrief: boolean): string[] =>
      render(isBrief).flatMap((line) => line.match(piece) ?? [""]);
    let lines = isLast ? render(false) : wrapped(false);
    if (!isLast && lines.length > height) lines = wrapped(true);
    if (!isLast && lines.length > height) lines = [...lines.slice(0, height - 1), "…"];
    // The terminal echoes Ctrl-C, which moves the cursor.
    const erase = drawn === 0 ? "" : terminalCode(`\r\x1b[${drawn}A\x1b[J`);
    write(erase + lines.map((line) => `${line}\n`).join(""));
    drawn = lines.length;
  };
}
