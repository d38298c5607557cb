// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates a placeholder wait reason for controllers that are defined in tests. @module */

import type { Reason } from "../base/reason.ts";

/** A reason with the severity `progress`. */
export function testReason(message: string): Reason {
  return { code: "Test", severity: "progress", message };
}
