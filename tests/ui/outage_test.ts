// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

/** Checks that the Fleet page and the commands report the same outage. @module */

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { region, untilReady } from "./clusters/page_actions.ts";
import { inspect, setPause } from "./controls/fixture.ts";
import { uiTest } from "./harness.ts";
import { go } from "./setup/page_actions.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";

uiTest("every client reports an outage of four of six nodes", {
  machines: 6,
  cluster: true,
}, async (ui, t) => {
  const page = await ui.open("/ui/");
  const summary = region(page, "Action required");
  const green = summary.getByText("No action required.");
  const [, lost, ...failing] = ui.fleet.machines.slice(0, 5);
  const output = async (...args: string[]) => (await ui.ctl(...args))[1];
  await green.waitFor();

  await t.step("Fleet names the cause and the cluster, also on a phone", async () => {
    await lost?.powerOff();
    for (const machine of failing) machine.failService("kubelet");
    const line = summary.getByRole("link", { name: /^3 machines kubelet is not/ });
    await line.waitFor();
    await summary.getByRole("link", { name: /^1 machine .*not connected/ }).waitFor({
      timeout: 180_000,
    });
    await page.getByText("2 of 6", { exact: true }).waitFor();
    strictEqual(await green.count(), 0);
    await page.setViewportSize({ width: 390, height: 844 });
    await line.getByText("one", { exact: true }).waitFor();
    await inspect(page, "outage");
    await line.click();
    await page.getByText(/^3 of 6 machines/).waitFor();
    await page.getByText("Last lines of the kubelet log").click();
    await inspect(page, "outage-machine");
  });

  await t.step("the commands show the same problems", async () => {
    match(await output("explain"), /kubelet is not.*\n(?:.*\n)*? +Cluster: +one/);
    match(await output("explain", "one"), /kubelet is not/);
    match(await output("machine", "list"), /(kubelet is not[^]*){3}/);
    match(await output("cluster", "list"), /^.* in one: kubelet is not .*\(3 machines\)$/m);
    match(await output("cluster", "list", "-o", "json"), /"MachineDisconnected"/);
    match(await output("cluster", "status", "one"), /! kubelet is not/);
    match(
      await output("doctor"),
      /^SERIOUS +cluster one: .*\(MachineDisconnected\)$/m,
    );
  });

  await t.step("Fleet is green again after the repair", async () => {
    lost?.powerOn();
    for (const machine of failing) machine.reboot();
    await untilReady(ui, 6);
    await go(page, "/");
    await green.waitFor();
  });

  await t.step("a problem that only a machine set knows is shown everywhere", async () => {
    // The pause keeps the patch from the machines, so all of them stay ready.
    await setPause(ui, true);
    await putResource(ui.state, ConfigPatch, {
      id: "500-name",
      labels: { [LABEL_CLUSTER]: "one", [LABEL_MACHINE_SET]: "one-workers" },
      spec: { data: 'apiVersion: v1alpha1\nkind: HostnameConfig\nauto: "off"\nhostname: db-1\n' },
    });
    const line = summary.getByRole("link", { name: /5 machines are named "db-1"/ });
    await line.waitFor();
    strictEqual(await green.count(), 0);
    await inspect(page, "duplicate");
    match(await output("machine", "list"), /^Action required in one: 5 machines are named/m);
    doesNotMatch(await output("machine", "list", "-o", "json"), /Action required/);
    await line.click();
    await page.locator(".page-title").getByText("action required").waitFor();
    await inspect(page, "duplicate-cluster");
  });
});
