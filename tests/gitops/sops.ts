// SPDX-License-Identifier: AGPL-3.0-or-later

/** Encrypts files with the real `sops`. @module */

import { ok } from "node:assert/strict";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { hasProgram } from "../support/lab_server.ts";

/** Whether `sops` is installed. */
export const HAS_SOPS = hasProgram("sops", "--help");

/** A new age key, and a function that encrypts for it. */
export async function createSops() {
  const key = await generateIdentity();
  const recipient = await identityToRecipient(key);
  const run = async (text: string, name: string, ...args: string[]): Promise<string> => {
    const directory = await Deno.makeTempDir();
    try {
      await Deno.writeTextFile(`${directory}/${name}`, text);
      const { success, stdout, stderr } = await new Deno.Command("sops", {
        args: [...args, name],
        cwd: directory,
        env: { SOPS_AGE_KEY: key, SOPS_DISABLE_VERSION_CHECK: "1" },
      }).output();
      ok(success, new TextDecoder().decode(stderr));
      return new TextDecoder().decode(stdout);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  };
  return {
    key,
    recipient,
    run,
    encrypt: (text: string, options: readonly string[] = [], name = "file.yaml") =>
      run(text, name, "--encrypt", `--age=${recipient}`, ...options),
  };
}
