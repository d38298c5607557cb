// SPDX-License-Identifier: AGPL-3.0-or-later

/** A type as `ctl get` prints it. */
export function shortType(type: string): string {
  return type.replace(/\..*/s, "");
}
