// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and follows the audit log. The API cannot filter a followed log, so the client filters too. @module */

import { systemClock } from "../../../lib/base/clock.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import {
  ManagementService,
  type ReadAuditLogResponse,
} from "../../../proto/gen/omni/management_pb.ts";
import { identityOf } from "../../../resources/auth/names.ts";
import { auditCells, type AuditLine as Line } from "../../../resources/text/audit_line.ts";
import { type Client, createClient } from "../../../lib/rpc/client.ts";
import { isColorTerminal, writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { createTable } from "../output/table.ts";
import { untilInterrupted } from "../signal.ts";
import { resolveResources } from "../resource/type_names.ts";
import { readSeconds } from "../usage.ts";
import { formatItem } from "../output/print.ts";
import { isData, type OutputOptions } from "../output/formats.ts";

type Filters = Readonly<
  Partial<Record<"actor" | "cluster" | "event" | "type" | "id" | "search", string>>
>;

interface AuditOptions extends ConnectOptions, OutputOptions, Filters {
  readonly since?: string;
  readonly follow?: boolean;
  readonly fromId?: string;
}

const DAY_MS = 86_400_000;

/** The delay before reconnecting after the stream ends. */
const RESUME_MS = 500;

/** The number of rows that are buffered to compute column widths. */
const ROWS = 1_000;

/** Prints events until the last one, or with `follow` until an interrupt. */
export async function runAudit(
  days: { readonly startTime: string; readonly endTime: string },
  options: AuditOptions,
): Promise<void> {
  const { follow = false, fromId = "0", output } = options;
  const sinceMs = readSince(options.since);
  if (!/^\d{1,15}$/.test(fromId)) {
    throw usageError(`--from-id must be a number: got "${fromId}"`);
  }
  if (follow && days.startTime !== "") {
    throw usageError("--follow cannot be combined with dates; use --since");
  }
  await withState(options, async (state, channel) => {
    const type = options.type === undefined
      ? ""
      : (await resolveResources(state, options.type)).type;
    const client = createClient(ManagementService, channel);
    const table = createTable(["time", "actor", "from", "event", "cluster", "details"], {
      bold: isColorTerminal(),
    });
    const rows: string[][] = [];
    const decoder = new TextDecoder();
    await untilInterrupted(async (signal) => {
      const replies = follow
        ? following(client, BigInt(fromId), BigInt(sinceMs), signal)
        : client.readAuditLog({
          // Start one day earlier, because the server's time zone is unknown.
          startTime: days.startTime ||
            (sinceMs > DAY_MS ? new Date(sinceMs - DAY_MS).toISOString().slice(0, 10) : ""),
          endTime: days.endTime,
          actor: options.actor ?? "",
          clusterId: options.cluster ?? "",
          resourceType: type,
          resourceId: options.id ?? "",
          search: options.search ?? (options.event ? `"event_type":"${options.event}"` : ""),
        }, { signal });
      for await (const { id, auditLog } of replies) {
        const text = decoder.decode(auditLog);
        const line = JSON.parse(text) as Line;
        if (line.event_ts < sinceMs || !matches(line, text, { ...options, type })) continue;
        // The stored text has exact numbers.
        if (output === "json") writeOutput(`{"id":${id},${text.slice(1)}`);
        else if (isData(output)) writeOutput(formatItem(output, { id, ...line }));
        else if (rows.push(rowOf(line)) >= ROWS || follow) {
          writeOutput(table.render(rows.splice(0)));
        }
      }
    });
    if (!isData(output)) writeOutput(table.render(rows));
  });
}

function readSince(text: string | undefined): number {
  if (text === undefined) return 0;
  return Math.max(1, Math.floor(Date.now() - readSeconds("--since", text, "30m or 48h") * 1000));
}

/** Yields each event exactly once, across reconnects and server restarts. */
async function* following(
  client: Client<typeof ManagementService>,
  firstId: bigint,
  startTsMs: bigint,
  signal: AbortSignal,
): AsyncGenerator<ReadAuditLogResponse> {
  let isUnreachable = false;
  for (let fromId = firstId; !signal.aborted; await systemClock.sleep(RESUME_MS, signal)) {
    try {
      for await (
        const reply of client.readAuditLog({ follow: true, fromId, startTsMs }, { signal })
      ) {
        isUnreachable = false;
        fromId = reply.id + 1n;
        if (reply.auditLog.length > 0) yield reply;
      }
    } catch (error) {
      if (codeOf(error) !== "unavailable") throw error;
      if (!isUnreachable) console.error("the server is unreachable; retrying");
      isUnreachable = true;
    }
  }
}

function matches(
  line: Line,
  text: string,
  { actor, cluster, event, type, id, search = "" }: Filters,
): boolean {
  const is = (wanted: string | undefined, value: unknown): boolean =>
    !wanted || wanted.trim() === value;
  const email = line.event_data.session?.email;
  return (is(actor, email) || is(actor && identityOf(actor), email)) &&
    is(cluster, line.cluster_id) &&
    is(event, line.event_type) && is(type, line.resource_type) && is(id, line.resource_id) &&
    [search, JSON.stringify(search).slice(1, -1)].some((each) =>
      text.toLowerCase().includes(each.toLowerCase())
    );
}

/**
 * Formats an event as a row. API callers control these texts, so invisible characters are replaced.
 */
function rowOf(line: Line): string[] {
  return auditCells(line).map((cell) => cell.replace(/\p{C}/gu, "?"));
}
