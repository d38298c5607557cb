// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defines `soulctl journal`, which lists and closes open work, with or without a Keeper. @module */

import { Command, InvalidArgumentError } from "commander";
import { collect } from "../repeated_option.ts";
import { CONFIG, option, OUTPUT } from "./verb.ts";

function parseHost(text: string, before: string | undefined): string {
  if (before !== undefined) throw new InvalidArgumentError("The option is repeated; give it once.");
  if (/^[^\s,]+$/.test(text.trim())) return text.trim();
  throw new InvalidArgumentError("It must name exactly one host.");
}

function addJournalOptions(command: Command): Command {
  const others = ["incarnation", "destiny", "state"];
  return command.addOption(OUTPUT).addOption(CONFIG)
    .option("--incarnation <name>", "use the journal of this incarnation on the Keeper")
    .option("--destiny <name>", "use the journal of the pushes of this destiny on the Keeper")
    .option("--state <file>", 'use the journal in this state file of "soulctl apply"')
    .option("--folder <folder>", 'use your journal of "soulctl apply FOLDER" without a state file')
    .addOption(option("--name <name>", "with --folder: the --name of those runs").conflicts(others))
    .addOption(
      option("-I, --inventory <path>", "with --folder: the inventory of those runs; repeatable")
        .argParser(collect).conflicts(others),
    );
}

export function journalCommand(): Command {
  const journal = new Command("journal").description(
    "list and close the work that runs have left open",
  );
  addJournalOptions(
    journal.command("list").description("list the open journal entries")
      .option("--host <host>", "list only the entries of this host", parseHost),
  ).action(async (options) => await (await import("./journal.ts")).listJournal(options));
  addJournalOptions(
    journal.command("close")
      .description("close journal entries of one host, without running anything")
      .argument("[ids...]", "entries to close; default: all entries of the host")
      .requiredOption("--host <host>", "host of the entries, as the list shows it", parseHost)
      .addOption(
        option("--reason <text>", "reason to record in the Keeper's audit log").conflicts([
          "state",
          "folder",
        ]),
      ),
  ).action(async (ids, options) => await (await import("./journal.ts")).closeJournal(ids, options));
  return journal;
}
