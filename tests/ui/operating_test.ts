// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { uiTest } from "./harness.ts";
import { ACCESS_STEPS } from "./operating/access.ts";
import { OVERVIEW_STEPS } from "./operating/cluster_overview.ts";
import { assertNoControlCharacters } from "./operating/page_actions.ts";
import { JOIN_STEPS } from "./operating/joins.ts";
import { MACHINE_STEPS } from "./operating/machine.ts";
import { NOTIFICATION_STEPS } from "./operating/notifications.ts";
import { RESOURCE_STEPS } from "./operating/resources.ts";

uiTest("machines, joins, changes, access, server and resources", {
  machines: 2,
  cluster: 1,
  secured: true,
}, async (ui, t) => {
  const run = async (steps: typeof ACCESS_STEPS): Promise<void> => {
    const page = await ui.open("/ui/server");
    for (const [name, step] of Object.entries(steps)) {
      await t.step(name, async () => {
        await step(ui, page);
        assertNoControlCharacters(await page.locator("body").innerText());
      });
    }
    await page.close();
  };
  await run({
    ...OVERVIEW_STEPS,
    ...MACHINE_STEPS,
    ...RESOURCE_STEPS,
    ...NOTIFICATION_STEPS,
    ...JOIN_STEPS,
  });
  // An invitation needs a recent sign-in.
  await run(ACCESS_STEPS);
});
