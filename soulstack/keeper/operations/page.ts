// SPDX-License-Identifier: AGPL-3.0-or-later

/** Pagination and filters for the API's list operations. @module */

import type postgres from "postgres";
import * as z from "zod";
import type { Queries } from "../store/database.ts";

export const PAGING = {
  offset: z.int32().min(0).default(0),
  limit: z.int().min(1).max(1000).default(50),
};

export function pageOf(item: z.ZodType): z.ZodObject {
  return z.object({ items: z.array(item), offset: z.int(), limit: z.int(), total: z.int() });
}

/** Reads one page. `query` must have an `order by` that is unique for every row. */
export async function readPage(
  sql: Queries,
  { offset, limit }: { offset: number; limit: number },
  query: postgres.Fragment,
) {
  const items = await sql`${query} offset ${offset} limit ${limit}`;
  const isLast = items.length < limit && (items.length > 0 || offset === 0);
  const total = isLast
    ? offset + items.length
    : Number((await sql`select count(*) from (${query}) as listed`)[0]?.count);
  return { items, offset, limit, total };
}

/**
 * Builds an SQL condition that each column has its value, or one of its values. Undefined values
 * are ignored.
 */
export function filters(
  sql: Queries,
  values: Record<string, string | number | string[] | undefined>,
): postgres.Fragment {
  return Object.entries(values).reduce((all, [column, value]) => {
    if (value === undefined) return all;
    return sql`${all} and ${sql(column)} = ${Array.isArray(value) ? sql`any(${value})` : value}`;
  }, sql`true`);
}

export const SORT_DIRECTION = z.enum(["asc", "desc"]);

export function directionOf(sql: Queries, direction: "asc" | "desc"): postgres.Fragment {
  return direction === "asc" ? sql`asc` : sql`desc`;
}

export const SEARCH = z.string().trim().max(128, "must have at most 128 characters").default("")
  .describe(
    "Text to search for, in any letter case.",
  );

/** Builds an SQL condition that one of the columns contains a text. */
export function contains(sql: Queries, columns: string[], text: string): postgres.Fragment {
  return text === "" ? sql`true` : columns.reduce(
    (any, column) => sql`(${any} or strpos(lower(${sql(column)}), lower(${text})) > 0)`,
    sql`false`,
  );
}
