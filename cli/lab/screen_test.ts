// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { createScreen } from "./screen.ts";
import type { LabStatus } from "./status.ts";

const status = (stage: string): LabStatus => ({
  machines: [{
    id: "m1",
    hostname: "h",
    isConnected: true,
    stage,
    cluster: "",
    isFree: false,
    error: "",
  }],
  clusters: [],
});

function record(isTerminal: boolean, columns = 80) {
  const written: string[] = [];
  const screen = createScreen({
    isTerminal,
    columns: () => columns,
    write: (text) => void written.push(text),
  });
  return { screen, written };
}

Deno.test("createScreen() prints plain lines when the output is not a terminal", () => {
  const { screen, written } = record(false);
  screen.print("hello");
  screen.show(status("booting"));
  screen.show(status("booting"));
  screen.show(status("running"));
  assert.equal(
    written.join(""),
    "hello\nmachine h is connected\nmachine h is booting\nmachine h is running\n",
  );
});

Deno.test("createScreen() redraws its table in place on a terminal", () => {
  const { screen, written } = record(true);
  screen.show(status("booting"));
  screen.show(status("booting"));
  screen.show(status("running"));
  screen.print("hello");
  assert.equal(written.length, 3);
  assert.equal(written[0]?.startsWith("\n"), true);
  // The cursor moves four lines up, the rest of the screen is erased, and the new table follows.
  assert.equal(written[1]?.startsWith("\x1b[4A\x1b[J\nMACHINE"), true);
  assert.equal(written[2]?.startsWith("\x1b[4A\x1b[Jhello\n\nMACHINE"), true);
});

Deno.test("createScreen() truncates lines to the terminal width, if the width is known", () => {
  const narrow = record(true, 30);
  narrow.screen.show(status("booting"));
  assert.ok((narrow.written[0] ?? "").split("\n").every((line) => line.length < 30));
  const unknown = record(true, 0);
  unknown.screen.show(status("booting"));
  assert.match(unknown.written[0] ?? "", /booting/);
});

Deno.test("a screen escapes the control characters in a line", () => {
  for (const isTerminal of [true, false]) {
    let written = "";
    const write = (text: string) => void (written += text);
    createScreen({ isTerminal, columns: () => 80, write }).print("a\x1b]0;title\x07");
    assert.equal(written, "a\\u001b]0;title\\u0007\n");
  }
});
