// SPDX-License-Identifier: AGPL-3.0-or-later

/** Whether program and runtime are one executable. */
export function isPacked(): boolean {
  return Deno.build.standalone || Deno.mainModule.startsWith("file:///proc/self/fd/");
}
