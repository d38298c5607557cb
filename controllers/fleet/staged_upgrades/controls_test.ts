// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import {
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeSpecSchema,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { endExpiredPause } from "./controls.ts";

Deno.test("the end of a pause resumes no staged upgrade that has failed during it", () => {
  const phases = [Phase.PAUSED, Phase.FAILED].map((phase) => {
    const spec = create(StagedUpgradeSpecSchema, { phase, pause: { until: timestampFromMs(5) } });
    endExpiredPause(spec, 5, 0);
    return spec.phase;
  });
  deepStrictEqual(phases, [Phase.RUNNING, Phase.FAILED]);
});
