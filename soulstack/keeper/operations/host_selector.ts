// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects and locks the hosts of a bulk change, within the operator's scope. @module */

import * as z from "zod";
import type { Queries } from "../store/database.ts";
import { COVEN, NAME, SIDS } from "./fields.ts";
import { type Call, found } from "./operation.ts";
import { buildStatusFilter, SOUL_STATUS } from "./souls.ts";

export const SELECTOR = z.strictObject({
  all: z.boolean(),
  sids: SIDS,
  coven: COVEN,
  incarnation: NAME,
  status: SOUL_STATUS,
}).partial()
  .refine(
    (selector) => Object.values(selector).some(Boolean),
    "must have one of all, sids, coven, incarnation, status",
  ).describe("Selects the hosts that match all given conditions.");

interface Selected {
  readonly sid: string;
  readonly covens: string[];
  readonly traits: Record<string, unknown>;
}

/** Returns a function that locks the selected hosts in a transaction. */
export async function prepareSelection(
  call: Call,
  { sids, coven, incarnation, status }: z.output<typeof SELECTOR>,
): Promise<(sql: Queries) => Promise<Selected[]>> {
  const { hasStatus } = await buildStatusFilter(call, status);
  return async (sql) => {
    const [unknown] = await sql`select unnest(${sids ?? []}::text[]) as sid
      except select sid from souls s where ${call.grant.coversHost()} limit 1`;
    if (unknown) found([], "host", unknown.sid);
    const members = sql`select sid from incarnation_hosts where incarnation = ${incarnation ?? ""}`;
    return await sql<Selected[]>`select sid, covens, traits from souls s
      where ${call.grant.coversHost()} and ${hasStatus} and covens @> ${coven ? [coven] : []}
      and (${!sids} or sid = any(${sids ?? []})) and (${!incarnation} or sid in (${members}))
      order by sid for no key update`;
  };
}
