// SPDX-License-Identifier: AGPL-3.0-or-later

/** The settings for the Jobs that run before a machine goes down and after it is back. @module */

import type { Setting } from "./setting_declaration.ts";
import { listOf, unlessEmpty } from "./setting_syntax.ts";

/** The name becomes a part of a Job's name. As the value of an option, "default" resets it. */
export function isHookName(text: string): boolean {
  return /^[a-z\d][a-z\d-]{0,29}$/.test(text) && text !== "default";
}

/** A part of `SETTINGS`. */
export const HOOK_SETTINGS = {
  hooks: {
    key: "batuta.altlinux.org/hooks",
    label: "Hooks",
    group: "Disruptions",
    flag: "--hooks <hooks>",
    isMultiline: true,
    isOptional: true,
    description: "a YAML list of Jobs that run before a machine goes down, and after it is back.",
    read: unlessEmpty,
  },
  skippedHooks: {
    key: "batuta.altlinux.org/skip-hooks",
    label: "Skipped hooks",
    group: "Disruptions",
    flag: "--skip-hooks <names>",
    examples: ["noout"],
    description: "comma-separated hooks that do not start, and for which no machine waits.",
    syntax: ["the names of hooks", (text) => listOf(text.toLowerCase()).every(isHookName)],
    read: (text) => listOf(text?.toLowerCase()),
  },
} as const satisfies Record<string, Setting>;
