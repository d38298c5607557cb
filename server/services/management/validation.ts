// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The management API methods that validate a config patch, or data against a JSON Schema, without
 * writing.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { checkUserPatch } from "../../../talos/config/patch/forbidden.ts";
import type { ManagementHandlers } from "../../api/management.ts";

/**
 * A validation that blocks the event loop for longer than this, in ms, delays the following ones.
 */
const LONG_MS = 200;

/** Creates the handlers. */
export function validationHandlers(): ManagementHandlers {
  let busyUntilMs = 0;
  return {
    validateConfig: ({ config }) => {
      checkUserPatch(config);
      return {};
    },
    validateJSONSchema: async ({ data, schema }, { signal }) => {
      const { checkBySchema } = await import("../../api/json_schema.ts");
      while (performance.now() < busyUntilMs) {
        await systemClock.sleep(busyUntilMs - performance.now(), signal);
        if (signal.aborted) {
          throw new CodedError(
            "cancelled",
            "The call was cancelled before the JSON schema validation started",
          );
        }
      }
      const startMs = performance.now();
      try {
        return { errors: checkBySchema(schema, data) };
      } finally {
        const tookMs = performance.now() - startMs;
        if (tookMs > LONG_MS) busyUntilMs = startMs + 5 * tookMs;
      }
    },
  };
}
