// SPDX-License-Identifier: AGPL-3.0-or-later

/** API operations that list and close journal entries. They contact no host. @module */

import * as z from "zod";
import { writeAudit } from "../store/audit.ts";
import { FREE, getIncarnation, LOCKED, releaseIncarnation } from "../store/incarnations.ts";
import { closeEntries, lockPushJournal } from "../store/journal.ts";
import { NAME, REASON, setOf, SID, TEXT } from "./fields.ts";
import { requireIncarnation } from "./incarnations.ts";
import { JOURNAL_ENTRY, readJournalPage } from "./journal_page.ts";
import { operation } from "./operation.ts";
import { filters, pageOf, PAGING } from "./page.ts";

const CLOSING = {
  sid: SID,
  ids: setOf(TEXT.max(255), 1000).min(1).optional().describe("By default all entries of the host."),
  reason: REASON.optional(),
};
const CLOSED = z.object({ items: z.array(JOURNAL_ENTRY.omit({ subjects: true })) });

export const JOURNAL_OPERATIONS = [
  operation({
    route: "GET /incarnations/{name}/journal",
    right: "incarnation.history",
    name: "incarnation.journal",
    summary: "List the open journal entries of an incarnation (service instance)",
    input: { name: NAME, sid: SID.optional(), ...PAGING },
    reply: pageOf(JOURNAL_ENTRY),
    async run(call, { name, sid, ...paging }) {
      await requireIncarnation(call, name);
      return await readJournalPage(call.sql, paging, filters(call.sql, { incarnation: name, sid }));
    },
  }),
  operation({
    route: "POST /incarnations/{name}/journal/close",
    right: "incarnation.run",
    name: "incarnation.journal-close",
    summary: "Close journal entries of an incarnation on one host, without running their work",
    input: { name: NAME, ...CLOSING },
    reply: CLOSED,
    async run(call, { name, sid, ids, reason }) {
      await requireIncarnation(call, name);
      return await call.sql.begin(async (sql) => {
        const { service, status } = await getIncarnation(sql, call.fleet.seal, name, [
          ...FREE,
          ...LOCKED,
        ]);
        const items = await closeEntries(sql, service, name, sid, ids);
        if (FREE.includes(status)) await releaseIncarnation(sql, name);
        const entries = items.map(({ id, task }) => ({ id, task }));
        await writeAudit(sql, call.actor, "incarnation.journal_closed", {
          incarnation: name,
          sid,
          entries,
          reason,
        });
        return { items };
      });
    },
  }),
  operation({
    route: "GET /push-journal",
    right: "push.read",
    name: "push.journal",
    summary: "List the open journal entries of pushes (one-off runs of a task list)",
    input: { destiny: NAME.optional(), sid: SID.optional(), ...PAGING },
    reply: pageOf(JOURNAL_ENTRY.extend({ destiny: TEXT })),
    run: ({ sql, grant }, { destiny, sid, ...paging }) =>
      readJournalPage(
        sql,
        paging,
        sql`incarnation is null and ${
          filters(sql, { service: destiny, sid })
        } and ${grant.coversHost()}`,
      ),
  }),
  operation({
    route: "POST /push-journal/close",
    right: "push.apply",
    name: "push.journal-close",
    summary: "Close journal entries of a pushed destiny on one host, without running their work",
    input: { destiny: NAME, ...CLOSING },
    reply: CLOSED,
    async run(call, { destiny, sid, ids, reason }) {
      await call.grant.requireHosts([sid]);
      return await call.sql.begin(async (sql) => {
        await lockPushJournal(sql, destiny, [sid]);
        const items = await closeEntries(sql, destiny, null, sid, ids);
        const entries = items.map(({ id, task }) => ({ id, task }));
        await writeAudit(sql, call.actor, "push.journal_closed", { destiny, sid, entries, reason });
        return { items };
      });
    },
  }),
];
