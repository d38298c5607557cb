// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets the user edit a text in `$VISUAL` or `$EDITOR`. @module */

import { childEnvironment } from "../../lib/base/child_environment.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { readText } from "../input_file.ts";
import { editorLaunch, editorOf, HOST } from "../platform.ts";
import { usageError } from "../usage.ts";

async function runEditor(path: string): Promise<void> {
  const editor = editorOf(HOST);
  const { program, env, ...launch } = editorLaunch(HOST, path);
  let success: boolean;
  try {
    const child = new Deno.Command(program, {
      ...launch,
      clearEnv: true,
      env: { ...childEnvironment(), ...env },
      stdin: "inherit",
      stdout: "inherit",
      stderr: "inherit",
    }).spawn();
    success = (await child.status).success;
  } catch (cause) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot start the editor "${editor}"; set $EDITOR, or use "ctl get -o yaml" and "ctl apply"`,
      { cause },
    );
  }
  if (!success) {
    throw new CodedError(
      "cancelled",
      `The editor "${editor}" exited with an error; nothing was changed`,
    );
  }
}

/** Opens the editor and passes the result to `apply`. If that fails, the error names the file that keeps the edit. */
export async function editText(
  before: string,
  apply: (after: string, path: string) => Promise<void>,
): Promise<void> {
  const path = await Deno.makeTempFile({ prefix: "batuta-edit-", suffix: ".yaml" });
  await Deno.writeTextFile(path, before);
  try {
    await runEditor(path);
  } catch (error) {
    // Exiting the editor with an error is the usual way to cancel an edit.
    await Deno.remove(path);
    throw error;
  }
  try {
    // An editor may save with Windows line endings, which alone are no change.
    const after = readText(path);
    await apply(before.includes("\r") ? after : after.replaceAll("\r\n", "\n"), path);
  } catch (error) {
    throw usageError(`your edit was not applied and is saved in ${path}: ${formatError(error)}`);
  }
  await Deno.remove(path);
}
