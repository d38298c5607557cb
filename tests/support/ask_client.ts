// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the public Omni client library as a helper process that tests can query. @module */

import { askGoProgram, buildGoProgram } from "./go_program.ts";
import { hasProgram } from "./lab_server.ts";

const build = hasProgram("go", "version") ? await buildGoProgram("registry/answers") : undefined;

/** Declares a test that needs the Omni client helper. It is skipped without Go. */
export function clientTest(name: string, fn: () => Promise<void>): void {
  if (build === undefined) Deno.test.ignore(`${name} (skipped: go is not installed)`, fn);
  else Deno.test(name, fn);
}

/** Sends one request to the helper; see `registry/answers/main.go`. */
export async function askClient<Answer>(question: object): Promise<Answer> {
  if (build?.program === undefined) throw new Error(build?.reason);
  const [answer] = await askGoProgram<Answer>(build.program, [question]);
  if (answer === undefined) throw new Error("The client gave no answer");
  return answer;
}
