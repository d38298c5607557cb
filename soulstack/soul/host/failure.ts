// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Constructors for the errors that end a task early. The `what` argument becomes the second part of
 * the error code `<module>.<what>`.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";

/** Creates the error for a task that cannot be completed. */
export function failure(what: string, message: string): CodedError {
  return new CodedError("failedPrecondition", message, { details: { what } });
}

/** Creates the error for a missing prerequisite. In a dry run, an earlier task might create it. */
export function missing(what: string, message: string): CodedError {
  return new CodedError("notFound", message, { details: { what } });
}

/** Creates the error for a task whose effect a dry run cannot predict. */
export function unpredictable(reason: string): CodedError {
  return new CodedError("unsupported", reason);
}
