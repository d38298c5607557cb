// SPDX-License-Identifier: AGPL-3.0-or-later

/** The transport limits of a connection to the Talos API. @module */

import type { Limits } from "../lib/rpc/http2/limits.ts";

/** Up to Talos 1.13, the error that tells of a reboot quotes the diff, with whole files. */
const MAX_TRAILER_BYTES = 1024 * 1024;

/** The limits that differ from the defaults. */
export const TALOS_LIMITS: Partial<Limits> = {
  maxHeaderListBytes: MAX_TRAILER_BYTES,
  maxHeaderBlockBytes: MAX_TRAILER_BYTES,
  // A full frame has 16 KiB.
  maxContinuations: 64,
};
