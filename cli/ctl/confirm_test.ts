// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";

/** Prints a word from the event loop while its question is open. */
const PROGRAM = `
  import { prepareTerminal } from "${import.meta.resolve("../terminal.ts")}";
  import { confirm } from "${import.meta.resolve("./confirm.ts")}";
  prepareTerminal();
  setTimeout(() => console.log("alive"));
  await confirm({ question: "Go?" }, {});
  console.log("confirmed");`;

for (const [input, redirection] of [["a terminal", ""], ["redirected", "</dev/null"]]) {
  Deno.test(`the event loop runs until a question is answered, if the input is ${input}`, async () => {
    const line = `timeout --foreground 120 "$DENO" eval "$PROGRAM" ${redirection}`;
    const child = new Deno.Command("setsid", {
      args: ["-w", "env", "--default-signal=INT", "script", "-qec", line, "/dev/null"],
      env: { BATUTA_TERMINAL_PROMPT: "", SHELL: "/bin/bash", DENO: Deno.execPath(), PROGRAM },
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const keyboard = child.stdin.getWriter();
    let text = "";
    for await (const part of child.stdout.pipeThrough(new TextDecoderStream())) {
      text += part;
      if (text.endsWith("alive\r\n")) await keyboard.write(new TextEncoder().encode("y\n"));
    }
    await Promise.allSettled([keyboard.close(), child.status]);
    match(text, /Go\? \[y\/N\] alive\s+y\s+confirmed/);
  });
}
