// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { listResources, peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { InfraMachineConfigSpec_AcceptanceStatus as Acceptance } from "../../../proto/gen/omni/specs_pb.ts";
import { LABEL_STATIC_PROVIDER } from "../../../resources/labels.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import {
  MachineReadmission,
  MachineRevocation,
  SharedUUID,
} from "../../../resources/link/admission.ts";
import { ProviderJoinConfig } from "../../../resources/link/join_config.ts";
import { InfraMachine } from "../../../resources/provider/infra_machine.ts";
import { InfraProviderStatus } from "../../../resources/provider/infra_provider.ts";
import { encodeJoinToken, INFRA_PROVIDER_KEY } from "../../../talos/config/join_token.ts";
import { assertAccessible } from "../browser.ts";
import {
  actOn,
  block,
  confirmPreview,
  copied,
  openTab,
  press,
  rowWith,
  saved,
  see,
  type Steps,
} from "./page_actions.ts";

const NAME = `-rack "4" <b>'$(x)`;

/** Test steps for the "Add machines" page. */
export const JOIN_STEPS: Steps = {
  async "a machine with a revoked token is explained, and joins once the token is unrevoked"(
    ui,
    page,
  ) {
    await page.goto("/ui/add?tab=tokens");
    await press(page, "Create token");
    await page.getByLabel("Name").fill(NAME);
    await press(page, "Preview");
    const command = await block(page, "Command");
    await confirmPreview(page, "Create");
    const token = () => listResources(ui.state, JoinToken).find(({ spec }) => spec.name === NAME);
    const secret = token()?.metadata.id ?? "";
    const isHidden = async () => ok(!(await page.content() + page.url()).includes(secret));
    await rowWith(page, NAME).waitFor();
    await openTab(page, "Kernel arguments");
    match(await block(page, "Kernel arguments"), /siderolink.api=/);
    await isHidden();
    const kernelArgs = await copied(page, "Copy with the token");
    await openTab(page, "Partial configuration");
    ok((await saved(page, () => press(page, "Download"))).includes(secret));

    await openTab(page, "Tokens");
    await actOn(page, NAME, "Revoke");
    await see(page, "New machines can no longer join");
    await isHidden();
    await confirmPreview(page, "Revoke");
    await openTab(page, "Boot media");
    const [machine] = ui.boot({ kernelArgs }).machines;
    const refused = page.getByRole("listitem").filter({ hasText: machine?.uuid ?? "?" });
    await see(refused, "The join token is revoked");
    await press(page, "Troubleshoot a missing machine");
    await see(page, "1 machine refused, from 127.0.0.1");
    await assertAccessible(page);
    await press(refused, "Show tokens");
    await actOn(page, NAME, "Unrevoke");
    await confirmPreview(page, "Unrevoke");
    await see(page.getByRole("grid", { name: "Joined machines" }), machine?.uuid ?? "?");
    await refused.waitFor({ state: "detached" });

    await actOn(page, NAME, "Renew");
    await page.getByLabel("Valid for").selectOption("never");
    await press(page, "Preview");
    await confirmPreview(page);
    strictEqual(token()?.spec.expirationTime, undefined);
    await actOn(page, NAME, "Delete");
    await confirmPreview(page, "Delete");
    await rowWith(page, NAME).waitFor({ state: "detached" });
    strictEqual((await ui.shell(command))[0], 0);
    await actOn(page, NAME, "Make default");
    await confirmPreview(page, "Make default");
    await see(rowWith(page, NAME), "active, default");
  },

  async "a revoked machine is readmitted, and a duplicate gets its own UUID"(ui, page) {
    await page.goto("/ui/add");
    const [machine] = ui.boot({ seed: "twin" }).machines;
    const id = machine?.uuid ?? "";
    await see(rowWith(page, id), /v?1\.\d+\.\d+/);
    await putResource(ui.state, MachineRevocation, { id, spec: {} });
    await putResource(ui.state, MachineReadmission, { id, spec: {} });
    machine?.reboot();
    await see(page, "The machine is revoked");
    await press(page, "Readmit");
    await confirmPreview(page);
    await see(page, "No machine with a known join token is being refused");

    const twin = ui.boot({ seed: "ui-0" });
    await see(page, "Another machine with this UUID is connected");
    await twin.close();
    await press(page, "Assign a new UUID");
    await confirmPreview(page);
    ok(peekResource(ui.state, SharedUUID, ui.ids[0] ?? ""));
  },

  async "a machine with a mistyped token is listed by its address"(ui, page) {
    await page.goto("/ui/add");
    const lost = ui.boot({ kernelArgs: ui.kernelArgs.replace("jointoken=", "jointoken=x") });
    await see(page, "127.0.0.1: the join token is not known");
    await lost.close();
  },

  async "the form and its equivalent command give the same image URL"(ui, page) {
    await page.goto("/ui/add");
    await page.getByLabel("Platform").selectOption("nocloud");
    await page.getByLabel("Machine labels").fill("site = berlin;; rack=4");
    await page.getByLabel("Extra kernel arguments").fill("console=ttyS0,115200 -x");
    await page.getByText("System extensions").click();
    await page.getByLabel("iscsi-tools").check();
    await press(page, "Get image");
    const url = await block(page, "Image URL");
    await page.getByText("Equivalent command").click();
    const printed = await ui.shell(await block(page, "Command"));
    match(url, /nocloud-amd64\.iso$/);
    deepStrictEqual([printed[0], printed[1].split("\n").includes(url)], [0, true]);
    await see(page, "Machines can join from this image until");
  },

  async "a provider is added, and its machine rejected and accepted"(ui, page) {
    await page.goto("/ui/add?tab=providers");
    await press(page, "Add provider");
    await page.getByLabel("ID", { exact: true }).fill("metal");
    await press(page, "Preview");
    match(await confirmPreview(page, "Apply", "Key"), /OMNI_SERVICE_ACCOUNT_KEY=\S{200}/);
    await see(rowWith(page, "metal"), "not connected");

    await putResource(ui.state, InfraProviderStatus, {
      id: "metal",
      labels: { [LABEL_STATIC_PROVIDER]: "" },
      spec: {},
    });
    const secret = peekResource(ui.state, ProviderJoinConfig, "metal")?.spec.joinToken ?? "";
    const token = encodeURIComponent(
      encodeJoinToken({ secret, version: "2", extraData: { [INFRA_PROVIDER_KEY]: "metal" } }),
    );
    const [machine] =
      ui.boot({ kernelArgs: ui.kernelArgs.replace(/(?<=jointoken=)[^\s&]+/, token) }).machines;
    await page.getByRole("link", { name: "Server", exact: true }).click();
    await page.getByRole("grid", { name: "Waits" }).locator(`a[href$="${machine?.uuid}"]`).first()
      .waitFor();
    await page.goBack();
    await rowWith(page, "pending").getByRole("checkbox").check();
    await press(page, "Reject");
    await confirmPreview(page, "Reject");
    await rowWith(page, "rejected").getByRole("checkbox").check();
    await assertAccessible(page);
    await press(page, "Accept");
    await page.getByLabel("Type wipe to confirm").fill("wipe");
    await confirmPreview(page, "Accept");
    await ui.until(
      "the machine is accepted",
      () =>
        peekResource(ui.state, InfraMachine, machine?.uuid ?? "")?.spec.acceptanceStatus ===
          Acceptance.ACCEPTED,
    );
  },
};
