// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Searches and follows the audit log. Reads one page per event loop tick, so other work is not
 * blocked.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { nextTick } from "../../lib/base/tick.ts";
import type { AuditFilter, StoredRecord } from "./file.ts";
import type { AuditLog } from "./log.ts";

/** The filter, search text and sort order of an audit log query. */
export interface AuditQuery extends AuditFilter {
  /** A substring of the line; case-insensitive. */
  readonly search?: string;
  /** The client's IP address. */
  readonly address?: string;
  /** The sort field. Write order is the default, and breaks ties. */
  readonly orderBy?: "type" | "resourceType" | "resourceId" | "cluster" | "actor" | undefined;
  readonly isDescending?: boolean;
}

/** How many IDs are scanned per event loop tick. */
const PAGE = 500;

/** The most events that can be sorted by a field other than time; their IDs are held in memory. */
const MAX_ORDERED = 500_000;

/** Yields the matching events among those recorded so far. */
export async function* searchLog(
  log: AuditLog,
  { orderBy, ...query }: AuditQuery,
  signal: AbortSignal,
): AsyncGenerator<StoredRecord> {
  await log.flushAll();
  if (orderBy === undefined) return yield* scan(log, query, signal);
  const groups = new Map<string, number[]>();
  let count = 0;
  for await (const record of scan(log, query, signal)) {
    if (++count > MAX_ORDERED) {
      throw new CodedError(
        "resourceExhausted",
        `Cannot sort more than ${MAX_ORDERED} audit log events except by time: select fewer days or add a filter`,
      );
    }
    const ids = groups.get(record[orderBy]) ?? [];
    if (ids.push(record.id) === 1) groups.set(record[orderBy], ids);
  }
  const keys = [...groups.keys()].sort();
  for (const key of query.isDescending ? keys.reverse() : keys) {
    for (const id of groups.get(key) ?? []) {
      if (signal.aborted) return;
      yield* log.file.read(id, id);
      if (--count % PAGE === 0) await nextTick();
    }
  }
}

async function* scan(
  { file }: AuditLog,
  { search = "", address = "", isDescending = false, ...filter }: Omit<AuditQuery, "orderBy">,
  signal: AbortSignal,
): AsyncGenerator<StoredRecord> {
  // The search text is either a value, whose quotes are escaped in the line, or raw JSON from the
  // line.
  const needles = [search, JSON.stringify(search).slice(1, -1)].map((text) => text.toLowerCase());
  const isFound = (line: string): boolean => needles.some((needle) => line.includes(needle));
  const first = filter.fromMs ? file.firstIdSince(filter.fromMs) : file.firstId();
  const last = file.lastId();
  for (let done = 0; done <= last - first && !signal.aborted; done += PAGE) {
    const page = isDescending
      ? file.read(last - done - PAGE + 1, last - done, filter).reverse()
      : file.read(first + done, Math.min(first + done + PAGE - 1, last), filter);
    yield* page.filter(({ line }) =>
      (search === "" || isFound(line.toLowerCase())) &&
      (address === "" || JSON.parse(line).event_data.session.ip_address === address)
    );
    await nextTick();
  }
}

/**
 * The first ID to follow from: `fromId` if set, else the first event since `fromMs`, else the next
 * event.
 *
 * @throws CodedError `outOfRange` if following from `fromId` would silently skip events.
 */
export async function followStart(
  log: AuditLog,
  { fromId, fromMs }: { readonly fromId: number; readonly fromMs: number },
  signal: AbortSignal,
): Promise<number> {
  await log.flushAll();
  if (fromId !== 0) return kept(log, fromId);
  const next = log.file.lastId() + 1;
  if (fromMs !== 0) { for await (const { id } of scan(log, { fromMs }, signal)) return id; }
  return next;
}

function kept({ file }: AuditLog, id: number): number {
  const [first, last] = [file.firstId(), file.lastId()];
  if (id >= first && id <= last + 1) return id;
  const why = id < first
    ? `the oldest retained event is ${first}`
    : `the newest event is ${last}; the log may have been replaced or restored`;
  throw new CodedError("outOfRange", `Cannot follow the audit log from event ${id}: ${why}`);
}

/**
 * Yields every event from an ID on, until the signal aborts. Nothing is buffered for a slow reader.
 */
export async function* followLog(
  log: AuditLog,
  id: number,
  signal: AbortSignal,
): AsyncGenerator<StoredRecord> {
  for (let next = id; !signal.aborted;) {
    const page = log.file.read(kept(log, next), next + PAGE - 1);
    const last = page.at(-1);
    if (last === undefined) await log.waitForAppend(signal);
    else {
      yield* page;
      next = last.id + 1;
      await nextTick();
    }
  }
}
