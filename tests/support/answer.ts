// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs `ctl` on a pseudo-terminal. @module */

import { BATUTA_IN_SHELL } from "./program.ts";

/** Runs `ctl` on a terminal, and answers its question. Returns all that the user sees. */
export async function answer(apiPort: number, args: string, typed: string): Promise<string> {
  const line = `${BATUTA_IN_SHELL} ctl ${args} --endpoint http://127.0.0.1:${apiPort}`;
  const child = new Deno.Command("setsid", {
    args: ["-w", "script", "-qec", line, "/dev/null"],
    env: { BATUTA_TERMINAL_PROMPT: "", SHELL: "/bin/bash" },
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const input = child.stdin.getWriter();
  let text = "";
  for await (const part of child.stdout.pipeThrough(new TextDecoderStream())) {
    text += part;
    if (text.endsWith("[y/N] ")) await input.write(new TextEncoder().encode(`${typed}\n`));
  }
  await Promise.allSettled([input.close(), child.status]);
  return text;
}
