// SPDX-License-Identifier: AGPL-3.0-or-later

import { useNow } from "../../core/hooks/now.ts";
import { formatElapsed } from "./elapsed.ts";

/** The time since a start, which counts up. */
export function ElapsedTime({ sinceMs }: { readonly sinceMs: number }) {
  return (
    <time className="elapsed" dateTime={new Date(sinceMs).toISOString()}>
      {formatElapsed(sinceMs, useNow(1_000))}
    </time>
  );
}
