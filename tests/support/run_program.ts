// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a program until it exits. @module */

/** Ends a program that hangs; far above what an installation or a test file takes under load, in ms. */
const DEADLINE_MS = 2_400_000;

/** Runs a program and returns its stdout. Throws with all its output if it fails. */
export async function runProgram(
  program: string,
  args: readonly string[],
  options: { readonly cwd?: string; readonly env?: Readonly<Record<string, string>> } = {},
): Promise<string> {
  const signal = AbortSignal.timeout(DEADLINE_MS);
  const { success, stdout, stderr } = await new Deno.Command(program, {
    args: [...args],
    stdin: "null",
    signal,
    ...options,
  }).output();
  const decoder = new TextDecoder();
  const text = decoder.decode(stdout);
  if (success) return text;
  const stopped = signal.aborted ? ` was stopped after ${DEADLINE_MS / 1000} s` : "";
  throw new Error(`${program} ${args.join(" ")}${stopped}:\n${text}${decoder.decode(stderr)}`);
}

/** Whether a program is on the path. */
export function hasProgram(name: string): boolean {
  return (Deno.env.get("PATH") ?? "").split(":").some((folder) => {
    try {
      return Deno.statSync(`${folder}/${name}`).isFile;
    } catch {
      return false;
    }
  });
}
