// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows the lab: a table that is redrawn in place on a terminal, plain lines elsewhere.
 *
 * @module
 */

import { escapeControls } from "../../lib/base/control_characters.ts";
import { describeChanges, type LabStatus, renderTable } from "./status.ts";

/** Displays the lab's status and messages. */
export interface Screen {
  show(status: LabStatus): void;
  /** Prints one or more lines that later redraws do not erase. */
  print(text: string): void;
}

/** The output stream of a screen. */
export interface ScreenOutput {
  readonly isTerminal: boolean;
  /** The width in characters. It is read for each redraw, because the window can be resized. */
  columns(): number;
  write(text: string): void;
}

/** Returns a screen output that writes to standard output. */
export function standardOutput(): ScreenOutput {
  const encoder = new TextEncoder();
  return {
    isTerminal: Deno.stdout.isTerminal(),
    columns: () => Deno.consoleSize().columns,
    write: (text) => {
      const bytes = encoder.encode(text);
      for (let at = 0; at < bytes.length;) at += Deno.stdout.writeSync(bytes.subarray(at));
    },
  };
}

/** Creates a screen on an output. */
export function createScreen(output: ScreenOutput): Screen {
  return output.isTerminal ? terminalScreen(output) : plainScreen(output);
}

function plainScreen({ write }: ScreenOutput): Screen {
  let shown: LabStatus = { machines: [], clusters: [] };
  return {
    show: (status) => {
      for (const line of describeChanges(shown, status)) write(`${escapeControls(line)}\n`);
      shown = status;
    },
    print: (text) => write(`${escapeControls(text)}\n`),
  };
}

/** A smaller width is treated as unknown, because some terminals do not report their width. */
const MIN_COLUMNS = 20;

function terminalScreen({ columns, write }: ScreenOutput): Screen {
  let table: readonly string[] = [];
  let drawn = 0;
  const draw = (above: string): void => {
    // Move the cursor to the first line of the table and erase everything below it.
    const back = drawn === 0 ? "" : `\x1b[${drawn}A\x1b[J`;
    const told = columns();
    const width = told < MIN_COLUMNS ? Infinity : told - 1;
    // Truncate long lines, because wrapping would make the line count wrong.
    write(`${back}${above}${table.map((line) => `${line.slice(0, width)}\n`).join("")}`);
    drawn = table.length;
  };
  return {
    show: (status) => {
      const lines = ["", ...renderTable(status).map(escapeControls), ""];
      if (lines.join("\n") === table.join("\n")) return;
      table = lines;
      draw("");
    },
    print: (text) => draw(`${escapeControls(text)}\n`),
  };
}
