// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads journal entries for the replies of the API. @module */

import type postgres from "postgres";
import * as z from "zod";
import { WORK_KINDS } from "../../destiny/plan/journal_entry.ts";
import { listedEntryOf } from "../../destiny/plan/journal_listing.ts";
import type { Queries } from "../store/database.ts";
import { TEXT, TEXTS } from "./fields.ts";
import { readPage } from "./page.ts";

export const JOURNAL_ENTRY = z.object({
  id: TEXT,
  sid: TEXT.describe('A host, "(run_once)" or "(keeper)".'),
  kind: z.enum(WORK_KINDS),
  status: z.enum(["due", "begun", "failed"]),
  host_unfinished: z.boolean().describe("Whether rolling runs must first repair the host."),
  scenario: TEXT,
  task: TEXT,
  subjects: TEXTS.describe("The paths, units or commands of the work. Secrets are masked."),
});

/** Includes the entries of a run in progress. The condition can read `souls s`. */
export async function readJournalPage(
  sql: Queries,
  paging: { offset: number; limit: number },
  condition: postgres.Fragment,
): Promise<{ items: object[] }> {
  const page = await readPage(
    sql,
    paging,
    sql`select sid, service, entry from pending_tasks left join souls s using (sid),
        jsonb_array_elements(tasks) with ordinality as listed(entry, place)
      where ${condition} order by sid, run, place`,
  );
  const items = page.items.map((row) => ({
    ...listedEntryOf(row.sid, row.entry),
    destiny: row.service,
  }));
  return { ...page, items };
}
