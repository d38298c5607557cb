// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects } from "node:assert/strict";
import { followAdvice, type Staging } from "./drill.ts";
import { startFixture } from "../world/fixture.ts";

function failsIf(name: string, error: RegExp, stage: Staging): void {
  Deno.test(`a drill fails if ${name}`, async () => {
    await using fixture = await startFixture({ controlPlanes: 1 });
    await rejects(async () => {
      await stage(fixture);
      await followAdvice(fixture);
    }, error);
  });
}

failsIf("nothing is wrong", /Expected that the staging causes an incident/, () => {});

failsIf(
  "a machine is erased that no remedy has named",
  /unnamed loss: m2 is erased/,
  (fixture) => fixture.ctl("machine wipe worker-1 --no-wait"),
);

failsIf(
  "a drain is skipped that no remedy has named",
  /unnamed loss: m2 goes down without a drain/,
  (fixture) => fixture.ctl("machine reboot worker-1 --force --no-wait"),
);

failsIf(
  "explain is silent about a missing machine",
  /there are 3 workers instead of 4/,
  (fixture) => fixture.size.workers++,
);
