// SPDX-License-Identifier: AGPL-3.0-or-later

/** The transport interface that a server-side gRPC call uses, over HTTP/2 or gRPC-web. @module */

import type { H2Stream, StreamSession } from "../http2/h2_stream.ts";

/** The connection of a call. */
export type CallSession = Pick<StreamSession, "limits" | "account" | "lastReadMs" | "protect">;

/** The stream of a call. `H2Stream` implements it directly, and gRPC-web through an adapter. */
export type CallStream =
  & Pick<
    H2Stream,
    "events" | "sendHeaders" | "sendTrailers" | "send" | "sendParts" | "ready" | "consume"
  >
  & { readonly session: CallSession };
