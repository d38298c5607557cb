// SPDX-License-Identifier: AGPL-3.0-or-later

import { parseOrigin } from "../../lib/lang/config/values.ts";

/** Parses an origin and normalizes it to the form that browsers send. */
export function parseBrowserOrigin(value: unknown): ReturnType<typeof parseOrigin> {
  const parsed = parseOrigin(value);
  if ("ok" in parsed && !parsed.ok.includes("*")) return parsed;
  return {
    rule: 'must be one origin without a path or a "*", such as "https://headlamp.example.org"',
  };
}
