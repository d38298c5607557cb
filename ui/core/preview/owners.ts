// SPDX-License-Identifier: AGPL-3.0-or-later

/** Owner warnings for API calls, which the server's preview of written resources does not see. @module */

import { type Kind, refOf } from "../../../lib/cosi/resource.ts";
import { ChangeSetService } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Operation } from "../../../proto/gen/batuta/preview_pb.ts";
import type { Api } from "../connection/api.ts";
import type { Plan } from "./proposal.ts";

/** Adds a note for each automation that owns one of the resources that the plan changes. */
export async function withOwners(
  api: Api,
  plan: Plan,
  kind: Kind,
  ...ids: string[]
): Promise<Plan> {
  if (ids.length === 0) return plan;
  const changes = ids.map((id) => ({ operation: Operation.DELETE, ref: refOf(kind, id) }));
  const { warnings } = await api.client(ChangeSetService).owners({ changes });
  return { ...plan, notes: [...warnings, ...plan.notes ?? []] };
}
