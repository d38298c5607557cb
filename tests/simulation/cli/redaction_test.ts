// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { doesNotMatch, match } from "node:assert/strict";
import { startFixture } from "../drills/fixture.ts";

Deno.test("the configuration of a machine is shown without the password of its proxy", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  const patch = 'machine: {env: {https_proxy: "http://me:hush@proxy:3128"}}';
  await fixture.patch("proxy", patch, "--set workers --wait");
  for (const format of ["", "-o json"]) {
    const output = await fixture.ctl(`machine config worker-1 ${format}`);
    match(output, /https_proxy: http:\/\/me:REDACTED@proxy:3128/);
    doesNotMatch(output, /hush/);
  }
});
