// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the response headers of a gRPC call, including trailers-only responses. @module */

import type { CallStream } from "./call_stream.ts";
import type { HeaderTemplate } from "../http2/hpack_encoder.ts";
import { type Code, encodeStatusMessage } from "./status.ts";

/** The headers of every reply. */
export const REPLY_HEADERS: HeaderTemplate = {
  fields: [":status", "200", "content-type", "application/grpc"],
};

/** Rejects a call with a trailers-only response. */
export function refuseCall(
  stream: CallStream,
  code: Code,
  message: string,
  fields: readonly string[] = [],
): void {
  stream.sendTrailers(REPLY_HEADERS, [
    "grpc-status",
    String(code),
    "grpc-message",
    encodeStatusMessage(message),
    ...fields,
  ]);
}
