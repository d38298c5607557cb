// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a program until it exits, for installation tests. @module */

/** The longest time that an installation or a start of the lab takes on a busy machine, in ms. */
const DEADLINE_MS = 600_000;

/** Runs a program and returns its stdout. Throws with all its output if it fails. */
export async function runProgram(
  program: string,
  args: readonly string[],
  options: { readonly cwd?: string; readonly env?: Readonly<Record<string, string>> } = {},
): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, {
    args: [...args],
    stdin: "null",
    signal: AbortSignal.timeout(DEADLINE_MS),
    ...options,
  }).output();
  const decoder = new TextDecoder();
  const text = decoder.decode(stdout);
  if (!success) throw new Error(`${program} ${args.join(" ")}:\n${text}${decoder.decode(stderr)}`);
  return text;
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
