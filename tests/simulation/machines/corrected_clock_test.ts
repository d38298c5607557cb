// SPDX-License-Identifier: AGPL-3.0-or-later

import { startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";

Deno.test("a machine that joined while the server's clock was ahead is drained on request", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  const { site, world } = fixture;
  world.serverClock.jump(-180 * MINUTE_MS);
  await fixture.ctl("machine drain worker-1 --no-wait");
  const node = world.nodes.get(fixture.machine("worker-1").id);
  await site.until("its node is cordoned", () => node?.isCordoned === true);
});
