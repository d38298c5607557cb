// SPDX-License-Identifier: AGPL-3.0-or-later

/** The names of resource types in commands. @module */

/** The name of a type as users type it, such as `configpatches`. */
export function shortNameOf({ type }: { readonly type: string }): string {
  return type.replace(/\..*/s, "").toLowerCase();
}
