// SPDX-License-Identifier: AGPL-3.0-or-later

/** Who changed what. @module */

import { newUlid } from "../../../base/ulid.ts";
import { mask } from "../mask.ts";
import { json, type Queries } from "./database.ts";

/** Who acts, and by which way. */
export interface Actor {
  readonly aid: string | null;
  readonly source: "api" | "mcp" | "soul_grpc" | "keeper_internal" | "signal";
}

/** Belongs into the transaction of the change, so that neither is there without the other. */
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
