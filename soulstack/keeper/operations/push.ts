// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * API operations for pushes. A push applies one destiny (a reusable task list) directly to a list
 * of hosts, without a service instance.
 *
 * @module
 */

import * as z from "zod";
import { pushDestiny } from "../push/apply.ts";
import { APPLY_ID, NAME, oneOrMany, REF, SELECTION, SIDS, TEXT, TEXTS, VALUES } from "./fields.ts";
import { operation } from "./operation.ts";
import { filters, pageOf, PAGING, readPage } from "./page.ts";
import {
  cancel,
  getRunWithHosts,
  listTasks,
  RUN,
  RUN_HOSTS,
  selectRuns,
  TASK_FILTERS,
  TASK_WITH_OUTPUT,
} from "./runs.ts";
import { describeContract } from "./services.ts";

const PUSH = RUN.omit({
  can_apply: true,
  kind: true,
  incarnation: true,
  service: true,
  scenario: true,
  is_partial: true,
  drift_summary: true,
}).extend({
  destiny: TEXT,
  destiny_ref: TEXT.describe("name@ref"),
  inventory_sids: TEXTS,
  cleanup_stale: z.literal(false).describe("A push leaves no old versions behind.").default(false),
  status: z.enum(["running", "success", "partial_failed", "failed", "cancelled"]),
});
const ONE = { apply_id: APPLY_ID };

function asPush(run: Record<string, unknown>): object {
  return {
    ...run,
    destiny: run.service,
    destiny_ref: `${run.service}@${run.ref}`,
    status: run.status === "applying" ? "running" : run.status,
  };
}

export const PUSH_OPERATIONS = [
  operation({
    route: "POST /push/apply",
    right: "push.apply",
    summary: "Apply a destiny (task list) to hosts, through each host's agent or SSH",
    input: {
      inventory: SIDS.min(1),
      destiny: TEXT.max(320).describe("name@ref"),
      input: VALUES.optional(),
      ssh_provider: TEXT.max(63).optional(),
      dry_run: z.boolean().optional(),
      ...SELECTION,
      cleanup_stale_versions: z.boolean().optional().describe("Has no effect."),
    },
    status: 202,
    reply: z.object(ONE),
    async run({ grant, fleet, actor }, push) {
      await grant.requireHosts(push.inventory);
      return { apply_id: await pushDestiny(fleet, actor, push) };
    },
  }),
  operation({
    route: "GET /destinies/{name}",
    right: "push.apply",
    name: "destiny.get",
    summary: "Show the input that a destiny (task list) takes",
    input: { name: NAME, ref: REF },
    reply: z.object({ commit: TEXT, input_schema: VALUES }),
    async run({ fleet: { catalogue } }, { name, ref }) {
      const pin = await catalogue.pinDestiny(name, ref);
      return {
        commit: pin.commit,
        input_schema: describeContract((await catalogue.destiny(pin)).input),
      };
    },
  }),
  operation({
    route: "GET /push-runs",
    right: "push.read",
    name: "push.list",
    summary: "List pushes (one-off runs of a task list on hosts), newest first",
    input: {
      status: oneOrMany(z.enum([...PUSH.shape.status.options, "pending"])),
      ssh_provider: TEXT.max(63).optional(),
      ...PAGING,
    },
    reply: pageOf(PUSH),
    async run(call, { status, ssh_provider, ...paging }) {
      const stored = status &&
        [status].flat().map((each) => each === "running" ? "applying" : each);
      const page = await readPage(
        call.sql,
        paging,
        call.sql`${selectRuns(call, true)} and ${filters(call.sql, { "r.status": stored })}
          and (${!ssh_provider} or exists (select from run_hosts where run = apply_id
            and ssh_target ->> 'ssh_provider' = ${ssh_provider ?? ""}))
          order by started_at desc, apply_id`,
      );
      return { ...page, items: page.items.map(asPush) };
    },
  }),
  operation({
    route: "GET /push/{apply_id}",
    right: "push.read",
    name: "push.get",
    summary: "Show a push (one-off run of a task list) and its hosts",
    input: ONE,
    reply: PUSH.extend({ hosts: RUN_HOSTS }),
    run: async (call, key) => asPush(await getRunWithHosts(call, key)),
  }),
  operation({
    route: "GET /push/{apply_id}/tasks",
    right: "push.read",
    name: "push.tasks",
    summary: "List the result of each task of a push (one-off run) on each host",
    input: { ...ONE, ...TASK_FILTERS },
    reply: pageOf(TASK_WITH_OUTPUT),
    run: listTasks,
  }),
  operation({
    route: "POST /push/{apply_id}/cancel",
    right: "push.apply",
    name: "push.cancel",
    summary: "Cancel a push",
    input: ONE,
    status: 202,
    reply: z.object(ONE),
    run: cancel,
  }),
];
