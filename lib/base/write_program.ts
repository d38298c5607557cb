// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes an executable file that can be run immediately.
 *
 * Linux refuses to run a file that is open for writing ("Text file busy"). A forked child keeps all
 * of its parent's files open until it calls exec, and test files run as threads of one process. So
 * another thread's child could hold the file open. To avoid that, `cp` writes the final file.
 *
 * @module
 */

/** Concatenates the parts into an executable file. */
export function writeProgram(path: string, ...parts: readonly (string | Uint8Array)[]): void {
  const content = `${path}.content`;
  const draft = `${path}.part`;
  Deno.writeFileSync(content, new Uint8Array());
  try {
    for (const part of parts) {
      const bytes = typeof part === "string" ? new TextEncoder().encode(part) : part;
      Deno.writeFileSync(content, bytes, { append: true });
    }
    const { success, stderr } = new Deno.Command("cp", { args: ["--", content, draft] })
      .outputSync();
    if (!success) {
      throw new Error(`Cannot write "${path}": ${new TextDecoder().decode(stderr).trim()}`);
    }
  } finally {
    Deno.removeSync(content);
  }
  Deno.chmodSync(draft, 0o755);
  // A running executable cannot be overwritten, but a rename can replace it.
  Deno.renameSync(draft, path);
}
