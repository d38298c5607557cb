// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Confines the paths of `vault()` calls that depend on the input, so that an operator cannot read
 * arbitrary secrets through a scenario.
 *
 * @module
 */

import { findScopeFault, parseReference, REFERENCE_FORM } from "../secrets.ts";
import type { Scope } from "./scope.ts";

/** A mount and at least one complete segment below it. */
const FIXED_PREFIX = /^[^/#]+\/[^/#]+[/#]/;

/** Returns the parts before the first one from the input. */
export function prefixOf(parts: readonly string[], fromInput: readonly boolean[]): string {
  return parts.slice(0, fromInput.indexOf(true)).join("");
}

/** Whether a prefix names a folder of secrets, in which the input cannot choose an incarnation. */
export function isConfining(prefix: string, incarnationFolders: readonly string[]): boolean {
  const folder = prefix.replace(/\/[^/#]*$/, "/");
  return FIXED_PREFIX.test(prefix) && !incarnationFolders.some((each) => each.startsWith(folder));
}

/**
 * Returns the reason why a path must not be read. After a fixed prefix, each part from the input is
 * one segment. Without a prefix that confines it, the path must be within the scope.
 */
export function findPathFault(
  parts: readonly string[],
  fromInput: readonly boolean[],
  { vaultScope: scope = [], incarnationFolders = [] }: Scope,
): string | undefined {
  if (!fromInput.includes(true)) return undefined;
  const prefix = prefixOf(parts, fromInput);
  const wrong = parts.find((part, index) => fromInput[index] && !/^(?!\.+$)[\w.@-]+$/.test(part));
  if (FIXED_PREFIX.test(prefix) && wrong !== undefined) {
    return `${
      JSON.stringify(wrong)
    } comes from the input, so it must be one path segment of letters, digits and "_.@-"`;
  }
  const path = parseReference(parts.join(""))?.path;
  if (path === undefined) return REFERENCE_FORM;
  const fault = findScopeFault(path, isConfining(prefix, incarnationFolders) ? [path] : scope);
  if (fault === undefined) return undefined;
  return `The input cannot refer to "${path}": ${
    fault === "reserved"
      ? "this secret is reserved for the Keeper"
      : `it is outside ${scope.join(", ")}; widen "vault_scope" in the manifest to allow it`
  }`;
}
