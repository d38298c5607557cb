// SPDX-License-Identifier: AGPL-3.0-or-later

// Who is asked before a deletion, and what counts as an answer, with real terminals and pipes.

import { doesNotMatch, equal, match } from "node:assert/strict";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { hasProgram } from "../support/lab_server.ts";
import { BATUTA_IN_SHELL } from "../support/program.ts";
import { startServerProcess } from "../support/server_process.ts";

const QUESTION = /Delete MachineClass a\? \[y\/N\]/;

interface Case {
  /** A shell script, in which `DELETE` stands for the command. */
  readonly script: string;
  /** What a person types. Without it, the script has no terminal. */
  readonly typed?: string;
  readonly asks?: boolean;
  readonly deletes: boolean;
  readonly prints?: RegExp;
}

const CASES: Readonly<Record<string, Case>> = {
  "output to a pipe": { script: "DELETE 2>&1 | cat", typed: "n", asks: true, deletes: false },
  "nothing but the terminal": {
    script: "DELETE </dev/null >/dev/null 2>&1",
    typed: "y",
    asks: true,
    deletes: true,
  },
  "a piped n on a terminal": { script: "echo n | DELETE", typed: "y", deletes: false },
  "a piped n without a terminal": {
    script: "echo No | DELETE",
    deletes: false,
    prints: /Canceled/,
  },
  "an n from a file": { script: "echo n >answer; DELETE <answer", deletes: false },
  "input that stays open": { script: "mkfifo input; DELETE <>input", deletes: true },
  "the input of a loop": {
    script: "printf 'a\\nnode\\n' | { read name; DELETE; cat; }",
    deletes: true,
    prints: /^node$/m,
  },
  "a job in the background": {
    script: "set -m; DELETE >log 2>&1 & wait",
    typed: "n",
    deletes: true,
  },
  "a background job of a script": { script: "DELETE & wait", typed: "n", deletes: true },
};

Deno.test({
  name: "ctl asks the person at the terminal, and nobody else",
  ignore: !hasProgram("script", "--version"),
  async fn(test) {
    await using server = await startServerProcess();
    await using cleanup = new AsyncDisposableStack();
    const cwd = await Deno.makeTempDir();
    cleanup.defer(() => Deno.remove(cwd, { recursive: true }));
    const command =
      `${BATUTA_IN_SHELL} ctl delete machineclass a --endpoint http://127.0.0.1:${server.apiPort}`;
    for (const [name, { script, typed, asks, deletes, prints = /^/ }] of Object.entries(CASES)) {
      await test.step(name, async () => {
        await putResource(server.state, MachineClass, { id: "a", spec: { matchLabels: ["a"] } });
        const line = `exec 2>&1; ${script.replace("DELETE", command)}`;
        const child = new Deno.Command("setsid", {
          args: typed ? ["-w", "script", "-qec", line, "/dev/null"] : ["-w", "bash", "-c", line],
          cwd,
          env: { BATUTA_TERMINAL_PROMPT: "", SHELL: "/bin/bash" },
          stdin: "piped",
          stdout: "piped",
        }).spawn();
        const input = child.stdin.getWriter();
        let text = "";
        for await (const part of child.stdout.pipeThrough(new TextDecoderStream())) {
          const wasAsked = QUESTION.test(text);
          text += part;
          if (!wasAsked && QUESTION.test(text)) {
            await input.write(new TextEncoder().encode(`${typed}\n`));
          }
        }
        await Promise.allSettled([input.close(), child.status]);
        (asks ? match : doesNotMatch)(text, QUESTION);
        match(text, prints);
        equal(await findResource(server.state, MachineClass, "a") === undefined, deletes, text);
      });
    }
  },
});
