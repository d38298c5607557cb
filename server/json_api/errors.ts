// SPDX-License-Identifier: AGPL-3.0-or-later

/** The one form of an error in the JSON API, and its HTTP status. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import { CodedError, type ErrorCode } from "../../lib/base/errors.ts";
import { ChangePlanSchema } from "../../proto/gen/batuta/change_set_pb.ts";
import { type Schema, type Schemas, TEXT } from "./schemas.ts";

const STATUSES: Readonly<Partial<Record<ErrorCode, number>>> = {
  aborted: 409,
  alreadyExists: 409,
  cancelled: 499,
  deadlineExceeded: 504,
  failedPrecondition: 409,
  invalidArgument: 400,
  notFound: 404,
  outOfRange: 400,
  permissionDenied: 403,
  resourceExhausted: 429,
  unauthenticated: 401,
  unavailable: 503,
  // Every described method exists, so a handler means that it does not support these arguments.
  unimplemented: 400,
};

/** What a response says about an error besides its code and message. */
interface Extras {
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly fields?: JsonObject;
}

/** Creates an error whose response has another status, or further headers or fields. */
export function apiError(code: ErrorCode, message: string, extras: Extras): CodedError {
  return new CodedError(code, message, { details: { extras } });
}

/** The error for a body that is larger than a limit. */
export function tooLarge(maxBytes: number): CodedError {
  const message = `The request body is larger than the limit of ${maxBytes / 1024} KiB`;
  return apiError("outOfRange", message, { status: 413 });
}

/** The response for an error. */
export function responseOf({ code, message, details }: CodedError) {
  const { status = STATUSES[code] ?? 500, headers, fields } = (details.extras ?? {}) as Extras;
  return {
    status,
    headers: { ...status === 401 && { "www-authenticate": "Bearer" }, ...headers },
    json: { error: { code, message, ...fields } },
  };
}

/** The schema of an error response, and of the last line of a stream that fails. */
export function errorSchema(schemas: Schemas): Schema {
  const codes = [...Object.keys(STATUSES), "dataLoss", "internal", "unknown"].sort();
  return schemas.define("Error", () => ({
    ...schemas.object({
      error: {
        ...schemas.object({
          code: { type: "string", enum: codes },
          message: TEXT,
          reason: { ...TEXT, description: "The reason code of the risk that stopped a change." },
          plan: schemas.message(ChangePlanSchema),
          written: {
            type: "array",
            items: { type: "integer" },
            description: "The indexes of the changes that were written before the failure.",
          },
        }),
        required: ["code", "message"],
      },
    }),
    required: ["error"],
  }));
}
