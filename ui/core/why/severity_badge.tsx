// SPDX-License-Identifier: AGPL-3.0-or-later

/** The label and the color of a severity. @module */

import { parseSeverity, type Severity } from "../../../lib/base/reason.ts";
import { Badge, type Tone } from "../parts/badge.tsx";

const LOOKS: Readonly<Record<Severity, readonly [Tone, string]>> = {
  progress: ["changing", "in progress"],
  blocked: ["offline", "blocked"],
  actionRequired: ["attention", "action required"],
};

/** Shows a severity from the API. */
export function SeverityBadge({ severity }: { severity: string }) {
  const [tone, label] = LOOKS[parseSeverity(severity)];
  return <Badge tone={tone}>{label}</Badge>;
}
