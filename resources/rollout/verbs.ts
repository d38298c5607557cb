// SPDX-License-Identifier: AGPL-3.0-or-later

/** The verbs of `batuta ctl rollout`, for the server and its clients. @module */

import { ctl } from "../../lib/base/shell.ts";
import type { RolloutOperation } from "../../proto/gen/batuta/change_set_pb.ts";

/** The verbs. */
export const ROLLOUT_VERBS = ["pause", "resume", "undo", "skip", "approve"] as const;

/** One of them. */
export type RolloutVerb = (typeof ROLLOUT_VERBS)[number];

/** The fields of a RolloutOperation that a button sets. */
export type VerbRequest =
  & { readonly verb: string }
  & Partial<Pick<RolloutOperation, "target" | "all" | "now" | "reason">>;

/** The command line of a request. */
export function commandOfVerb({ verb, target = "", all, now, reason }: VerbRequest): string {
  return ctl(
    "rollout",
    verb,
    all ? "--all" : target,
    ...now ? ["--now"] : [],
    ...reason ? ["--reason", reason] : [],
  );
}
