// SPDX-License-Identifier: AGPL-3.0-or-later

/** Maps the name of the program's file and its arguments to the bundle that runs them. @module */

import { WHOLE_PROGRAM } from "../lib/base/bundles.ts";

/** If the program is started through a link with one of these names, it runs that subcommand. */
export const LINK_NAMES = ["batutactl", "keeper", "soul", "soulctl", "soul-lint"];

/** The subcommands that have a bundle of their own. */
const SUBCOMMAND_ROLES = ["ctl", "serve", "soul", "keeper"] as const;

/** The name of a bundle that the main thread runs. `agent` is `soul apply`, and `overview` is `--help`. */
export type Role = typeof SUBCOMMAND_ROLES[number] | "agent" | "overview" | typeof WHOLE_PROGRAM;

/** The subcommand that one of {@linkcode LINK_NAMES} stands for. */
export function subcommandOfLink(name: string): string {
  return name === "batutactl" ? "ctl" : name;
}

/** Adds the subcommand that the program's name `argv0` implies, if any. */
export function withImpliedSubcommand(argv0: string, typed: readonly string[]): readonly string[] {
  const link = argv0.replace(/^.*[/\\]/s, "").replace(/\.exe$/, "");
  return LINK_NAMES.includes(link) ? [subcommandOfLink(link), ...typed] : typed;
}

export function roleOf(argv0: string, typed: readonly string[]): Role {
  const args = withImpliedSubcommand(argv0, typed);
  // The program starts its own file with these two words, also if that has the name of a link.
  if ([typed, args].some((words) => words.join("\0") === "soul\0apply")) return "agent";
  if (args.length <= 1 && ["--help", "-h", "help"].includes(args[0] ?? "help")) return "overview";
  return SUBCOMMAND_ROLES.find((role) => role === args[0]) ?? WHOLE_PROGRAM;
}
