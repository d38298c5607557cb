// SPDX-License-Identifier: AGPL-3.0-or-later

import type { Metadata } from "./metadata.ts";

/** Who asks for what, as far as the wire tells: the same for a gRPC call and an HTTP request. */
export interface Caller {
  /** As requested: `/package.Service/Method`, or the path of an HTTP request with its query. */
  readonly path: string;
  /** What the client sent along: metadata, or headers. */
  readonly metadata: Metadata;
  readonly remoteAddress: string;
  readonly remotePort: number;
}
