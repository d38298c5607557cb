// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps for taking a machine out of service, and for the members of a cluster. @module */

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { enrol } from "../../../access/accounts/testing.ts";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { button, choose, confirmPreview, preview } from "../clusters/page_actions.ts";
import type { Ui } from "../harness.ts";
import { fill, go } from "../setup/page_actions.ts";
import { type Fixture, inspect } from "./fixture.ts";

async function succeed(ui: Ui, line: string): Promise<string> {
  const [code, output] = await ui.ctl(...line.split(" "));
  strictEqual(code, 0, `${line}: ${output}`);
  return output;
}

/** Drains a worker, powers it off and returns it. */
export async function outOfServiceSteps({ ui, page, cluster, t }: Fixture): Promise<void> {
  const [, worker] = ui.fleet.machines;
  ok(worker);
  const cordoned = () => cluster.nodes.list().filter((node) => node.unschedulable).length;
  const badge = (word: string) => page.locator(".page-title").getByText(word, { exact: true });
  await t.step("a machine is taken out of service and powered off, which is no fault", async () => {
    await go(page, `/machines/${worker.uuid}`);
    await badge("ready").waitFor();
    await choose(page, "Take out of service");
    await fill(page, { Reason: "new <b>fan</b>" });
    await page.getByLabel("Power off after the drain").check();
    await inspect(page, "out-of-service-form");
    await button(page, "Preview").click();
    await preview(page).getByText("it is powered off after the drain").waitFor();
    await confirmPreview(page, "Take out of service");
    await ui.until("it is off", () => worker.view().stage === "off");
    strictEqual(cordoned(), 1);
    await ui.until(
      "it is disconnected",
      () => peekResource(ui.state, Machine, worker.uuid)?.spec.connected === false,
    );
    await badge("disconnected").waitFor();
    await page.getByText(/new <b>fan<\/b> \(admin@example.org, since 2/).waitFor();
    await inspect(page, "out-of-service");
    await go(page, "/clusters/one");
    await badge("running").waitFor();
    await page.getByText("2 of 3 machines healthy · 1 out of service").waitFor();
    await inspect(page, "out-of-service-cluster");
  });
  await t.step("it returns once it is ready", async () => {
    await go(page, `/machines/${worker.uuid}`);
    await button(page, "Return to service").click();
    await preview(page).getByText("power it on manually").waitFor();
    await confirmPreview(page, "Return to service");
    strictEqual(cordoned(), 1);
    worker.powerOn();
    await badge("ready").waitFor();
    await ui.until("it is uncordoned", () => cordoned() === 0);
  });
  await t.step("the cluster's events and the machine's timeline tell all that", async () => {
    const timeline = page.getByRole("list", { name: "Timeline" });
    await go(page, `/machines/${worker.uuid}?tab=timeline`);
    await timeline.getByText(/took \S+ out of service, with a shutdown: new <b>fan/).waitFor();
    await inspect(page, "machine-timeline");
    await go(page, "/clusters/one?tab=events");
    await timeline.getByText(/the return of \S+ to service/).first().waitFor();
    await inspect(page, "cluster-events");
    await page.getByLabel("Kind").selectOption("drain");
    await timeline.getByText(/to service/).first().waitFor({ state: "detached" });
    await timeline.getByText(/^Uncordoned /).first().waitFor();
  });
}

/** Adds, changes and removes members, and checks what they can reach. */
export async function memberSteps({ ui, page, t }: Fixture): Promise<void> {
  const [ann, bob] = ["ann@example.org", "bob@example.org"];
  const written = { users: ["x@example.org", "y@example.org"], clusters: ["one"], role: "Reader" };
  const rules = () =>
    peekResource(ui.state, AccessPolicy, ACCESS_POLICY_ID)?.spec.rules
      .map(({ users, clusters, role }) => `${users} ${clusters} ${role}`);
  /** Which of these commands the user can run. The last one calls the machine's Talos API. */
  const reachOf = async (identity: string): Promise<boolean[]> => {
    const { serviceKey } = await enrol(ui.state, identity, "None");
    const lines = [
      "get cluster one",
      "kubeconfig one -",
      "talosconfig one -",
      `machine logs ${ui.ids[0]} kubelet --tail 1`,
      "get cluster two",
    ];
    const results = await Promise.all(
      lines.map((line) => ui.shell(`OMNI_SERVICE_ACCOUNT_KEY=${serviceKey} batuta ctl ${line}`)),
    );
    return results.map(([code]) => code === 0);
  };
  await putResource(ui.state, AccessPolicy, { id: ACCESS_POLICY_ID, spec: { rules: [written] } });
  const kept = "x@example.org,y@example.org one Reader";
  await t.step("a user who is created for one cluster reaches no other", async () => {
    const [code, output] = await ui.ctl("user", "create", bob, "-r", "Operator", "-c", "tow");
    match(`${code} ${output}`, /^1 .*did you mean "two"/s);
    doesNotMatch(await succeed(ui, "user list"), /bob@/);
    await succeed(ui, `user create ${bob} --role operator --cluster two`);
    deepStrictEqual(await reachOf(bob), [false, false, false, false, true]);
    await succeed(ui, `user set-role ${bob} --role None --cluster two`);
    deepStrictEqual(rules(), [kept]);
  });
  await t.step("a member is added, gets another role, and is removed", async () => {
    await go(page, "/clusters/one?tab=members");
    await button(page, "Add member").click();
    await fill(page, { "E-mail address or service account": " Ann <ANN@example.org>" });
    await inspect(page, "member-form");
    await button(page, "Preview").click();
    await confirmPreview(page);
    const row = page.getByRole("row", { name: /ann@example.org/ });
    await button(row, "Actions").click();
    await page.getByRole("menuitem", { name: "Change role" }).click();
    await page.getByLabel("Role", { exact: true }).selectOption("Operator");
    await button(page, "Preview").click();
    await confirmPreview(page);
    await row.getByText("member (Operator)").waitFor();
    await inspect(page, "members");
    deepStrictEqual(rules(), [kept, `${ann} one Operator`]);
    deepStrictEqual(await reachOf(ann), [true, true, true, true, false]);
    await button(row, "Actions").click();
    await page.getByRole("menuitem", { name: "Remove" }).click();
    await confirmPreview(page, "Remove");
    await row.waitFor({ state: "detached" });
    deepStrictEqual(rules(), [kept]);
  });
}
