// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { planSourceSync } from "./sync_plan.ts";

Deno.test("a source syncs at the end of its pause, and then at its interval", () => {
  const pause = { until: timestampFromMs(60_000) };
  const spec = create(GitSource.schema, { interval: "1h", suspended: true, pause });
  const delays = [10_000, 60_000].map((nowMs) =>
    planSourceSync(spec, { before: create(GitSourceStatus.schema), nowMs }).retryAfterMs
  );
  deepStrictEqual(delays, [50_000, 3_600_000]);
});
