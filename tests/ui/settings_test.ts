// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

/** Edits the settings of a cluster in a browser. @module */

import { deepStrictEqual } from "node:assert/strict";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { button, confirmPreview, region } from "./clusters/page_actions.ts";
import { inspect } from "./controls/fixture.ts";
import { uiTest } from "./harness.ts";
import { fill, go } from "./setup/page_actions.ts";

uiTest("settings of a cluster", {}, async (ui) => {
  const page = await ui.open("/ui/", { width: 1440, height: 900 });
  const spec = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };
  await putResource(ui.state, Cluster, { id: "one", spec });
  await go(page, "/clusters/one?tab=maintenance");
  const edit = async (action: string, values: Record<string, string>) => {
    await button(page, action).click();
    await fill(page, values);
    await inspect(page, action.replaceAll(" ", "-"));
    await button(page, "Preview").click();
    await confirmPreview(page);
    return { ...peekResource(ui.state, Cluster, "one")?.metadata.annotations };
  };
  deepStrictEqual(await edit("Edit the budget", { "Health checks": "longhorn" }), {
    "batuta.altlinux.org/health-checks": "longhorn",
  });
  deepStrictEqual(await edit("Edit the budget", { "Health checks": "" }), {});
  deepStrictEqual(await edit("Edit images", { "Kernel arguments": "console=ttyS0" }), {
    "batuta.altlinux.org/kernel-args": "console=ttyS0",
  });
  await region(page, "Other settings").getByText("console=ttyS0").scrollIntoViewIfNeeded();
  await inspect(page, "other-settings");
});
