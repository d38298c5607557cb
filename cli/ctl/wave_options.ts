// SPDX-License-Identifier: AGPL-3.0-or-later

/** The options that set the pace of a staged upgrade. @module */

import { type Command, Option, type OptionValues } from "@commander-js/extra-typings";
import { collect } from "../repeated_option.ts";

/** The options of {@linkcode withWaveOptions}. */
export interface WaveOptions {
  readonly canary?: string;
  readonly waves?: readonly string[];
  readonly soak?: string;
  readonly concurrency?: string;
  readonly approval?: string;
  readonly name?: string;
}

/** The option `--waves`. */
export function wavesOption() {
  return new Option(
    "--waves <list>",
    'label selectors or cumulative percentages, such as "env=staging,25%,50%"; "&" joins the terms of a selector; the other clusters follow last',
  ).argParser(collect);
}

/** The option `--approval`. */
export function approvalOption() {
  return new Option(
    "--approval <when>",
    'when the next wave waits for "rollout approve" (default: never)',
  )
    .choices(["after-canary", "each-wave"]);
}

/** Adds the options of a staged change. They have no default values, so a command can tell if one was given. */
export function withWaveOptions<Args extends unknown[], Options extends OptionValues>(
  command: Command<Args, Options>,
) {
  return command
    .option(
      "--canary <cluster>",
      "cluster to change first (default: the smallest of the first wave)",
    )
    .addOption(wavesOption())
    .option("--soak <duration>", "time between two waves (default: 10m)")
    .option("--concurrency <count>", "clusters that are changed at once (default: 1)")
    .addOption(approvalOption())
    .option("--name <name>", "name of the staged upgrade (default: a word and a number)");
}
