// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { inspect } from "../controls/fixture.ts";
import { uiTest } from "../harness.ts";
import { button, confirmPreview, preview } from "./page_actions.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_MACHINE_LOCKED } from "../../../resources/labels.ts";
import { edit } from "../../support/edit.ts";

/** The part of a phone's screen that its browser leaves to the page. */
const PHONE = { width: 390, height: 700 };

uiTest("pauses and an undo in the browser", {
  machines: 2,
  cluster: true,
  secured: true,
}, async (ui, t) => {
  const page = await ui.open("/ui/clusters", { role: "Operator" });
  const having = (text: string) => ui.fleet.machines.filter(({ config }) => config?.includes(text));
  const annotateCanary = (annotations: Record<string, string>) =>
    edit(ui.state, MachineSetNode, having("max-podz")[0]?.uuid ?? "", { annotations });
  const run = async (script: string): Promise<string> => {
    const [code, output] = await ui.shell(`${script} 2>&1`);
    strictEqual(code, 0, output);
    return output;
  };
  const createPatch = (name: string, text: string) =>
    run(`echo '${text}' | batuta ctl patch create ${name} -c one -f - --yes`);
  const pause = async (label: string, reason: string): Promise<void> => {
    await button(page, label).first().click();
    await page.getByLabel("Reason").fill(reason);
    await page.getByLabel("Duration").fill("2h");
    await button(page, "Preview").click();
    await preview(page).getByText(/^Pauses /).waitFor();
    await inspect(page, `pause-${reason}`);
    await confirmPreview(page);
  };

  await t.step("the global pause holds a patch, and its end lists that patch", async () => {
    await pause("Pause all", "outage");
    const notice = /clusters are paused by operator@example.org until 2\S+: outage/;
    await page.getByText(notice).waitFor();
    await inspect(page, "global-pause");
    match(await createPatch("pods", 'machine: {kubelet: {extraArgs: {max-podz: "200"}}}'), notice);
    match(await run("batuta ctl cluster list"), notice);
    const reader = await ui.open("/ui/", { role: "Reader" });
    await reader.getByText(notice).first().waitFor();
    ok(await button(reader, "Resume all").isDisabled());
    await reader.close();
    await page.goto("/ui/clusters/one");
    await page.getByText(/^Patch pods waits: all clusters are paused/).waitFor();
    await inspect(page, "global-pause-cluster");
    deepStrictEqual(having("max-podz"), []);
    await button(page, "Resume all").click();
    await preview(page).getByText(/^Releases patch pods on 1 machine of one-workers/).waitFor();
    await inspect(page, "global-resume");
    await confirmPreview(page);
    await ui.until("the canary has the patch", () => having("max-podz").length === 1);
    // Otherwise a rollback would heal the machine before the user pauses.
    await annotateCanary({ [ANNOTATION_MACHINE_LOCKED]: "" });
  });

  await t.step(
    "an undo heals the canary of a paused cluster, and no other machine changes",
    async () => {
      await page.goto("/ui/clusters?selected=one");
      await pause("Pause", "canary");
      await annotateCanary({});
      await page.goto("/ui/clusters/one");
      await page.getByText(/^Patch pods has failed on/).waitFor();
      await inspect(page, "paused-failure");
      const undo = button(page.getByRole("list", { name: "Blocker" }), "Undo").first();
      await page.setViewportSize(PHONE);
      const box = await undo.boundingBox();
      ok(box && box.y + box.height <= PHONE.height, `Undo is at ${box?.y} px on a phone`);
      await createPatch("tier", "machine: {nodeLabels: {tier: gold}}");
      await undo.click();
      await preview(page).getByText("Undoes patch pods in cluster one.").waitFor();
      await inspect(page, "undo");
      await confirmPreview(page, "Undo");
      await ui.until("no machine has the patch", () => having("max-podz").length === 0);
      await page.getByText(/^Patch tier waits: the cluster is paused by operator@example.org/)
        .waitFor();
      deepStrictEqual(having("tier: gold"), []);
    },
  );
});
