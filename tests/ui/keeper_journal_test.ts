// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { ended, serviceFiles } from "../keeper/agents.ts";
import { startStack } from "../keeper/harness.ts";
import { column } from "../keeper/operator.ts";
import { HAS_BROWSER } from "./browser.ts";
import {
  button,
  field,
  HOSTILE,
  inspect,
  openKeeperPage,
  region,
  SHOWN,
  shows,
  SIDS,
  signIn,
} from "./keeper/site.ts";

const MISSING = [...listMissingPrograms(), ...HAS_BROWSER ? [] : ["chromium"]];

const CHANGE = { module: "core.cmd.shell", params: { cmd: "true" }, register: "conf" };
const RESTART = {
  name: `Restart ${HOSTILE}`,
  module: "core.exec.run",
  params: { cmd: "false", args: ["restart", "${ 'shop' }"] },
  onchanges: ["conf"],
  failed_when: "register.self.exit_code != 0",
};

Deno.test({
  name: `an operator closes the journal entry of one host${
    MISSING.length > 0 ? ` (needs ${MISSING.join(", ")})` : ""
  }`,
  ignore: MISSING.length > 0,
  async fn() {
    await using stack = await startStack();
    const { page, admin, addHost, faults } = await openKeeperPage(stack);
    const [name, [first, second, third]] = ["shop", SIDS];
    for (const sid of SIDS) await addHost(sid, ["web"]);
    const deploy = { create: true, tasks: [CHANGE, { ...RESTART, serial: 1 }] };
    await stack.register(name, serviceFiles({ deploy }, { name }));
    await ended(
      stack,
      (await admin("incarnation.create", { name, service: name, covens: ["web"] })).apply_id,
    );
    const git = await stack.commit("site", {
      "destiny.yml": "name: site",
      "tasks/main.yml": JSON.stringify([CHANGE, RESTART]),
    }, "v1");
    await admin("settings.update", { default_destiny_source: git.replace(/site$/, "{name}") });
    await ended(
      stack,
      (await admin("push.apply", { destiny: "site@v1", inventory: SIDS })).apply_id,
    );

    const entriesOf = (sid: string) => page.getByRole("group", { name: sid });
    const close = async (sid: string) => {
      await button(entriesOf(sid), "Close entry").click();
      await field(page, "Reason").fill("Restarted manually");
      await inspect(page, "journal-close");
      await page.keyboard.press("Enter");
      await entriesOf(sid).waitFor({ state: "detached" });
    };
    await signIn(page, stack.token);
    await page.getByRole("navigation", { name: "Main" }).waitFor();
    await page.goto("/ui/incarnations/shop");
    await shows(
      entriesOf(first),
      /Unfinished.*Rolling update of deploy, failed.*false restart shop/,
    );
    await shows(region(page, "Journal"), SHOWN);
    await inspect(page, "journal");
    await close(second);
    deepStrictEqual(await column(admin("incarnation.journal", { name }), "sid"), [
      first,
      first,
      third,
    ]);

    await page.goto(`/ui/hosts/${third}`);
    await close(third);
    deepStrictEqual(await column(admin("push.journal"), "sid"), [first, second]);
    strictEqual((await stack.sql`select from runs`).count, 2);
    deepStrictEqual(faults, []);
  },
});
