// SPDX-License-Identifier: AGPL-3.0-or-later

/** API operations for errands: ad-hoc calls of one module, such as a command, on one host. @module */

import * as z from "zod";
import { checkErrand } from "../errands/errand.ts";
import { startErrand } from "../runs/start_errand.ts";
import { chooseMembers, listOffline } from "../hosts/members.ts";
import { cancelRun } from "../incarnations/operate.ts";
import { problem } from "../problem.ts";
import { awaitRunEnd } from "../runs/await_end.ts";
import {
  APPLY_ID,
  MAYBE_TEXT,
  MODULE_NAME,
  oneOrMany,
  SID,
  TEXT,
  TEXTS,
  TIME,
  VALUES,
} from "./fields.ts";
import { type Call, found, operation } from "./operation.ts";
import { filters, pageOf, PAGING, readPage } from "./page.ts";

/** How long a request waits for the result. */
const WAIT_MS = 30_000;

const STATUS = z.enum(["running", "success", "failed", "timed_out", "cancelled"]);

export const ERRAND_OUTPUT = z.object({
  changed: z.boolean(),
  exit_code: z.int(),
  stdout: TEXT,
  stderr: TEXT,
  stdout_truncated: z.boolean(),
  stderr_truncated: z.boolean(),
  output_tail: TEXT.describe("The end of each output that was cut, stdout first."),
  output: VALUES.describe("The result fields of a module that runs no command."),
  notes: TEXTS,
  diff: TEXT,
  duration_ms: z.int(),
}).partial();

const ERRAND = z.object({
  errand_id: TEXT,
  sid: TEXT,
  module: TEXT,
  dry_run: z.boolean(),
  status: STATUS,
  async: z.boolean().describe("The errand is still running: ask for it again."),
  ...ERRAND_OUTPUT.shape,
  error_message: TEXT.optional(),
  started_by_aid: MAYBE_TEXT,
  started_at: TIME,
  finished_at: TIME.optional(),
  location: TEXT,
});

function selectErrands({ sql, grant }: Call) {
  return sql`select * from (
      select apply_id as errand_id, sid, scenario as module, is_dry as dry_run, result, error,
        case when r.status = 'applying' then 'running'
          when result ->> 'timed_out' = 'true' then 'timed_out' else r.status end as status,
        started_by as started_by_aid, started_at, finished_at
      from runs r join run_hosts on run = apply_id left join souls s using (sid)
      where kind = 'errand' and ${grant.coversHost()}) errands`;
}

function asErrand({ result, error, finished_at, ...row }: Record<string, unknown>) {
  return {
    ...result as object,
    ...row,
    async: row.status === "running",
    error_message: error ?? undefined,
    finished_at: finished_at ?? undefined,
    location: `/v1/errands/${row.errand_id}`,
  };
}

async function getErrand(call: Call, id: string) {
  const rows = await call.sql`${selectErrands(call)} where errand_id = ${id}`;
  return asErrand(found(rows, "errand", id));
}

export const ERRAND_OPERATIONS = [
  operation({
    route: "POST /souls/{sid}/exec",
    right: "errand.run",
    name: "soul.errand.run",
    summary: "Run a command or another module on a host, and wait up to 30 seconds for its output",
    input: {
      sid: SID,
      module: MODULE_NAME,
      input: VALUES.default({}).describe(
        'The parameters of the module, such as {"cmd": "uptime"}.',
      ),
      timeout_seconds: z.int().min(1).max(300).default(30),
      dry_run: z.boolean().default(false),
    },
    reply: ERRAND,
    mayBePending: true,
    async run(call, { sid, module, input, timeout_seconds, dry_run }) {
      const { sql, fleet } = call;
      const rows = await sql`select from souls s where sid = ${sid} and ${call.grant.coversHost()}`;
      found(rows, "host", sid);
      const errand = { module, params: input, timeoutSeconds: timeout_seconds };
      checkErrand(errand);
      const host = found(await chooseMembers(sql, { hosts: [{ sid }] }), "host", sid);
      if ((await listOffline(fleet, [host])).length > 0) {
        throw problem("not-found", `The agent of "${sid}" is offline: start it and try again`);
      }
      const run = await startErrand(fleet, call.actor, { errand, host, isDry: dry_run });
      await awaitRunEnd(sql, run, call.signal, WAIT_MS);
      return await getErrand(call, run);
    },
  }),
  operation({
    route: "GET /errands",
    right: "errand.list",
    summary: "List errands (ad-hoc commands) with their output, newest first",
    input: {
      sid: SID.optional(),
      status: z.enum([...STATUS.options, "module_not_allowed"]).optional(),
      module: oneOrMany(MODULE_NAME),
      started_after: TIME.optional(),
      ...PAGING,
    },
    reply: pageOf(ERRAND),
    async run(call, { sid, status, module, started_after, ...paging }) {
      const { sql } = call;
      const page = await readPage(
        sql,
        paging,
        sql`${selectErrands(call)} where ${filters(sql, { sid, status, module })}
          and started_at > ${started_after ?? "-infinity"}::text::timestamptz
          order by started_at desc, errand_id`,
      );
      return { ...page, items: page.items.map(asErrand) };
    },
  }),
  operation({
    route: "GET /errands/{errand_id}",
    right: "errand.list",
    name: "errand.get",
    summary: "Show an errand (ad-hoc command) with its output",
    input: { errand_id: APPLY_ID },
    reply: ERRAND,
    mayBePending: true,
    run: (call, { errand_id }) => getErrand(call, errand_id),
  }),
  operation({
    route: "DELETE /errands/{errand_id}",
    right: "errand.cancel",
    summary: "Cancel an errand (ad-hoc command) and stop its program",
    input: { errand_id: APPLY_ID },
    async run(call, { errand_id }) {
      if (!(await getErrand(call, errand_id)).async) {
        throw problem("errand-not-cancellable", `Cannot cancel errand ${errand_id}: it has ended`);
      }
      await cancelRun(call.fleet, call.actor, errand_id);
    },
  }),
];
