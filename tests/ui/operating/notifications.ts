// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match } from "node:assert/strict";
import { Webhook } from "standardwebhooks";
import { putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { startReceiver } from "../../../server/services/notifications/testing_receiver.ts";
import { assertAccessible } from "../browser.ts";
import {
  assertNoControlCharacters,
  block,
  confirmPreview,
  ODD,
  press,
  see,
  type Steps,
} from "./page_actions.ts";

const REFUSED = "00000000-0000-4000-8000-00000000beef";

/** Test steps for the "Notifications" page. */
export const NOTIFICATION_STEPS: Steps = {
  async "a target is added, tested, told of a problem, silenced and removed"(ui, page) {
    await using receiver = startReceiver();
    const region = (name: string) => page.getByRole("region", { name, exact: true });
    await page.goto("/ui/notifications");
    await page.getByRole("button", { name: "Add target" }).press("Enter");
    await page.getByLabel("Name", { exact: true }).and(page.locator(":focus")).waitFor();
    await page.keyboard.type("on-call");
    await page.getByLabel("Type").selectOption("Webhook");
    await page.getByLabel("URL", { exact: true }).fill(`${receiver.url}/hidden-path`);
    await page.getByText("Events, delay and private CA").click();
    await page.getByLabel("MachineRefused").check();
    await page.getByLabel("Delay", { exact: true }).fill("0s");
    await assertAccessible(page);
    await page.keyboard.press("Enter");
    match(await block(page, "Command"), /notification create on-call .*--url-file url\.txt/s);
    const secret = (await confirmPreview(page, "Add", "Signing secret")).trim();

    receiver.answer = () => new Response("no_service", { status: 404 });
    await press(region("on-call"), "Send test");
    await see(region("on-call"), /HTTP 404: no_service/);
    receiver.answer = () => new Response("ok");
    const spec = {
      code: "DuplicateUUID",
      severity: "actionRequired",
      reason: ODD,
      lastSeen: { seconds: 2n ** 32n },
    };
    await putResource(ui.state, JoinRefusal, { id: REFUSED, spec });
    await ui.until("the problem arrives", () => receiver.accepted.length > 0);
    const [{ body = "", headers = {} } = {}] = receiver.accepted;
    new Webhook(secret).verify(body, headers);
    await page.reload();
    await see(region("on-call"), "working");
    const problem = region("Current problems").getByRole("listitem").filter({ hasText: "refused" })
      .filter({ hasText: `<script>alert("x")</script>` });
    await see(problem, "Reported to on-call");
    doesNotMatch(await page.content(), /hidden-path|whsec_/);
    assertNoControlCharacters(await page.locator("body").innerText());

    await press(problem, "Silence");
    await page.getByLabel("Comment").fill("<b>new rack</b>");
    await press(page, "Preview");
    await confirmPreview(page, "Silence");
    await see(problem, "silenced");
    await see(region("Silences"), "<b>new rack</b>");
    await assertAccessible(page);
    await press(region("Silences"), "End");
    await confirmPreview(page, "End");
    await see(region("Silences"), "No silences");

    await removeResource(ui.state, JoinRefusal, REFUSED);
    await ui.until(
      "the resolution arrives",
      () => receiver.accepted.some(({ body }) => body.includes('"status":"resolved"')),
    );

    await press(region("on-call"), "Edit");
    await page.getByLabel("Cluster labels").fill("env=prod");
    await press(page, "Preview");
    await confirmPreview(page, "Save");
    await see(region("on-call"), "env=prod");
    await press(region("on-call"), "Send test");
    await see(page, "on-call accepted the test message");
    deepStrictEqual(receiver.accepted.at(-1)?.path, "/hidden-path");
    await press(region("on-call"), "More");
    await page.getByRole("menuitem", { name: "Remove" }).click();
    await confirmPreview(page, "Remove");
    await see(page, "No notification target yet");
  },
};
