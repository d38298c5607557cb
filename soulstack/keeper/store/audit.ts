// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes events to the Keeper's audit log, with secrets masked. @module */

import { newUlid } from "../../../lib/base/ulid.ts";
import { mask } from "../../destiny/mask.ts";
import { json, type Queries } from "./database.ts";

/** The operator who makes a change, and the interface used. */
export interface Actor {
  readonly aid: string | null;
  readonly source: "api" | "mcp" | "soul_grpc" | "keeper_internal" | "signal";
}

/** Call this in the transaction of the change, so that both are stored or neither is. */
export async function writeAudit(
  sql: Queries,
  { aid, source }: Actor,
  event: string,
  payload: object,
  correlationId?: string,
): Promise<void> {
  const masked = json(sql, mask(payload));
  await sql`insert into audit_log (id, event, source, aid, correlation_id, payload)
    values (${newUlid()}, ${event}, ${source}, ${aid}, ${correlationId ?? null}, ${masked})`;
}
