// SPDX-License-Identifier: AGPL-3.0-or-later

/** Separates the errors that background work reports from those that it retries. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { SourceError } from "../../destiny/finding.ts";
import type { Fleet } from "../fleet.ts";
import type { Fault } from "../problem.ts";
import { storableText } from "../store/records.ts";

/**
 * Returns the message that the API would have given to the operator. Throws any other error, such
 * as an outage of PostgreSQL, Redis or Vault, so that the caller tries again later.
 */
export function describeRefusal({ signal }: Pick<Fleet, "signal">, error: unknown): string {
  // Programs such as git fail when this instance stops, and another instance takes the work over.
  signal.throwIfAborted();
  if (error instanceof SourceError) return storableText(error.message);
  if (!(error instanceof CodedError)) throw error;
  if (error.details.problem === undefined && codeOf(error) === "unavailable") throw error;
  const faults = (error.details.errors ?? []) as Fault[];
  return storableText(
    [error.message, ...faults.map(({ path, message }) => `${path}: ${message}`)].join("\n"),
  );
}
