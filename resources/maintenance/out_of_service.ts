// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and describes the mark of a machine that a user has taken out of service. @module */

import type { Reason } from "../../lib/base/reason.ts";
import { instantMs, type Resource } from "../../lib/cosi/resource.ts";
import type { OutOfService } from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineReason } from "../reasons/machine.ts";
import type { DisruptionRequest } from "./disruption.ts";

/** Characters in the reason for taking a machine out of service. @limit Server */
export const MAX_REASON_LENGTH = 200;

/** The mark of a request that has not been deleted. */
export function outOfServiceOf(
  request: Resource<typeof DisruptionRequest> | undefined,
): OutOfService | undefined {
  return request?.metadata.phase === "running" ? request.spec.outOfService : undefined;
}

/** Why a text cannot be the reason; `undefined` if it can. */
export function reasonProblem(text: string): string | undefined {
  if (text.trim() === "") return "must say why the machine is out of service";
  if (/\p{Cc}/u.test(text)) return "must be one line without control characters";
  return [...text].length > MAX_REASON_LENGTH
    ? `must have at most ${MAX_REASON_LENGTH} characters`
    : undefined;
}

/** Says why, by whom and since when, and what the drain or the shutdown waits for. */
export function describeOutOfService(
  { reason, author, since, isReturning }: OutOfService,
  wait = "",
): Reason {
  const time = new Date(instantMs(since)).toISOString().slice(0, 16).replace("T", " ");
  const detail = `${reason} (${author ? `${author}, ` : ""}since ${time} UTC)`;
  const next = isReturning ? "it returns when it is ready" : wait;
  return MachineReason.MachineOutOfService(next ? `${detail}; ${next}` : detail);
}
