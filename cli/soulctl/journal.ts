// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements `soulctl journal list` and `soulctl journal close`. @module */

import { closeStoredEntries, type JournalPlace, listStoredEntries } from "../soul/journal_edit.ts";
import { usageError } from "../usage.ts";
import type { Fields, KeeperClient } from "./client.ts";
import { executeVerb } from "./execute.ts";
import { printReply } from "./output.ts";

interface JournalOptions extends JournalPlace {
  readonly incarnation?: string;
  readonly destiny?: string;
  readonly host?: string;
  readonly reason?: string;
  readonly config?: string;
  readonly output?: string;
}

const LIST_COLUMNS = "id sid kind status host_unfinished scenario task subjects";
const CLOSED_COLUMNS = "id sid kind scenario task";

/** Returns the path of the journal in the Keeper's API, or `undefined` for a journal in a file. */
function findRoute({ incarnation, destiny, state, folder }: JournalOptions): string | undefined {
  const given = [incarnation, destiny, state, folder].filter((each) => each !== undefined);
  if (given.length !== 1 || given[0] === "") {
    throw usageError(
      "Name one journal: --incarnation or --destiny on a Keeper, or --state or --folder without one",
    );
  }
  return incarnation ? "/incarnations/{name}/journal" : destiny && "/push-journal";
}

async function askKeeper(
  { incarnation, destiny, host, ...rest }: JournalOptions,
  columns: string,
  ask: (client: KeeperClient, fields: Fields) => Promise<Fields>,
): Promise<void> {
  const owner = incarnation ? { name: incarnation } : { destiny: destiny?.replace(/@.*/, "") };
  await executeVerb({ ask, columns }, { ...rest, ...owner, ...host && { sid: host } });
}

export async function listJournal(options: JournalOptions): Promise<void> {
  const route = findRoute(options);
  if (route) {
    return await askKeeper(
      options,
      LIST_COLUMNS,
      (client, fields) => client.list(`GET ${route}`, fields),
    );
  }
  const items = listStoredEntries(options, options.host);
  const hasSeveral = new Set(items.map(({ inventory }) => inventory)).size > 1;
  const columns = hasSeveral ? `${LIST_COLUMNS} inventory` : LIST_COLUMNS;
  printReply({ items, total: items.length }, options.output ?? "table", columns);
}

export async function closeJournal(
  given: readonly string[],
  options: JournalOptions & { readonly host: string },
): Promise<void> {
  const [route, ids] = [findRoute(options), given.length > 0 ? given : undefined];
  if (route) {
    await askKeeper(
      options,
      CLOSED_COLUMNS,
      (client, fields) => client.ask(`POST ${route}/close`, { ...fields, ids }),
    );
  } else {
    const items = await closeStoredEntries(options, options.host, ids);
    printReply({ items }, options.output ?? "table", CLOSED_COLUMNS);
  }
  console.error("These entries are closed. Nothing was run.");
}
