// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives the `git` of a stack's Keepers the settings that its user would have. @module */

import type { Stack } from "./harness.ts";

/**
 * Returns a function that replaces the global Git configuration, until the stack is closed. With
 * `caFile`, Git trusts the certificates in that file.
 */
export function useGitSettings({ folder, defer }: Stack, caFile?: string): (text: string) => void {
  const file = `${folder}/gitconfig`;
  const variables = { GIT_CONFIG_GLOBAL: file, ...caFile && { GIT_SSL_CAINFO: caFile } };
  for (const [name, value] of Object.entries(variables)) {
    const before = Deno.env.get(name);
    defer(() => before === undefined ? Deno.env.delete(name) : Deno.env.set(name, before));
    Deno.env.set(name, value);
  }
  return (text) => Deno.writeTextFileSync(file, text);
}
