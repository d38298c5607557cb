// SPDX-License-Identifier: AGPL-3.0-or-later

import type { Metadata } from "./metadata.ts";

/** The path, headers and peer address of a request, for both gRPC calls and HTTP requests. */
export interface Caller {
  /** As requested: `/package.Service/Method`, or the path of an HTTP request with its query. */
  readonly path: string;
  /** The gRPC metadata or HTTP headers that the client sent. */
  readonly metadata: Metadata;
  /** The `:authority` of a gRPC call over HTTP/2. */
  readonly authority?: string | undefined;
  readonly remoteAddress: string;
  readonly remotePort: number;
}
