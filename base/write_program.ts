// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes a file that is started right away.
 *
 * Linux starts no file that is open for writing ("Text file busy"). A child has all files of its
 * parent open until it has started its own program, and test files run as threads of one process:
 * the child of any of them can hold a file that its writer has closed. So the program itself is
 * written by another process.
 *
 * @module
 */

/** Makes an executable file of the parts, one after the other. */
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
  // A running program cannot be overwritten, but its name can be taken over.
  Deno.renameSync(draft, path);
}
