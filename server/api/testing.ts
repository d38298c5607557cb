// SPDX-License-Identifier: AGPL-3.0-or-later

import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";

/** An anonymous caller on loopback, without metadata. */
export const ANYBODY: Caller = {
  path: "/",
  metadata: new Metadata(),
  remoteAddress: "127.0.0.1",
  remotePort: 1,
};
