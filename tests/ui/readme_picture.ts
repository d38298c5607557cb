// SPDX-License-Identifier: AGPL-3.0-or-later

// Takes the README screenshot: a real server that rolls a patch out to nine emulated machines.

import { ROOT } from "../../scripts/tree.ts";
import { button, confirmPreview, region } from "./clusters/page_actions.ts";
import { startUi } from "./harness.ts";
import { untilLoaded } from "./screens.ts";

const PATCH = "machine: {kubelet: {extraArgs: {max-pods: '200'}}}";
const SLOW = { timeout: 180_000 };

function machineOf(uuid: string, hostname: string): object {
  const inline = { apiVersion: "v1alpha1", kind: "HostnameConfig", auto: "off", hostname };
  return { kind: "Machine", name: uuid, patches: [{ name: "hostname", inline }] };
}

await using ui = await startUi({ machines: 9, secured: true });
const ids = ui.ids.toSorted();
const [planes, workers] = [ids.slice(0, 3), ids.slice(3)];
const template = [
  {
    kind: "Cluster",
    name: "prod",
    talos: { version: "v1.12.11" },
    kubernetes: { version: "v1.34.1" },
  },
  { kind: "ControlPlane", machines: planes },
  { kind: "Workers", machines: workers },
  ...planes.map((id, at) => machineOf(id, `cp-${at + 1}`)),
  ...workers.map((id, at) => machineOf(id, `worker-${at + 1}`)),
].map((document) => JSON.stringify(document)).join("\n---\n");
const [code, output] = await ui.shell(
  `echo '${template}' > prod.yaml\nbatuta ctl template sync -f prod.yaml`,
);
if (code !== 0) throw new Error(output);

const page = await ui.open("/ui/clusters/prod", { width: 1360, height: 900 });
await page.getByText("9 of 9 machines healthy").waitFor(SLOW);
await region(page, "Creating the cluster").waitFor({ state: "detached", ...SLOW });
await page.goto("/ui/clusters/prod/config?new=1");
await page.getByLabel("Name").fill("max-pods");
await page.getByRole("textbox", { name: "Patch", exact: true }).click();
await page.keyboard.insertText(PATCH);
await button(page, "Preview").click();
await confirmPreview(page);
await page.getByRole("link", { name: "prod", exact: true }).click();
await untilLoaded(page);
await page.getByText(/^Checks: \d+ passed/).first().click(SLOW);
await page.getByText(/^[3-6] of 9 machines done$/).waitFor(SLOW);
await page.getByText(/^\d verifying$/).waitFor();
await page.screenshot({
  path: `${ROOT}/docs/rollout.png`,
  caret: "initial",
  animations: "disabled",
});
