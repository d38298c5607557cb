// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the server's list of open problems, for the status of a cluster. @module */

import { codeOf } from "../../lib/base/errors.ts";
import type { Obstacle, Update } from "../../proto/gen/batuta/view_pb.ts";
import type { Channel } from "../../lib/rpc/client.ts";
import { ask } from "./answers.ts";

/** A status also works for a caller who may not ask, or may open no further watch. */
const NO_ANSWER = new Set(["permissionDenied", "resourceExhausted"]);

function askIfAllowed(...query: Parameters<typeof ask>): Promise<Update["content"][]> {
  return Array.fromAsync(ask(...query)).catch((error) => {
    if (NO_ANSWER.has(codeOf(error) ?? "")) return [];
    throw error;
  });
}

/** The open problems that the caller may read, the most urgent first. */
export async function readProblems(channel: Channel): Promise<Obstacle[]> {
  const updates = await askIfAllowed(channel, { case: "problems", value: true });
  return updates.flatMap((each) => each.case === "explanation" ? each.value.obstacles : []);
}
