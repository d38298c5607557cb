// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser steps for the sign-in, the headers, permissions and the audit log. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { request } from "../../keeper/operator.ts";
import {
  button,
  field,
  inspect,
  openMenuItem,
  region,
  SHOWN,
  shows,
  signIn,
  type Site,
} from "./site.ts";

export async function servesPage({ url, startKeeper, openUi }: Site): Promise<void> {
  const { headers, text } = await request(`${url}/ui/hosts/any`, "");
  match(
    headers.get("content-security-policy") ?? "",
    /^default-src 'self';.*frame-ancestors 'none'/,
  );
  deepStrictEqual(
    ["cross-origin-opener-policy", "referrer-policy", "x-content-type-options"].map((name) =>
      headers.get(name)
    ),
    ["same-origin", "same-origin", "nosniff"],
  );
  const script = url + /\/ui\/files\/[^"]+\.js/.exec(text);
  const file = (await request(script, "")).headers;
  match(file.get("cache-control") ?? "", /immutable/);
  const again = await request(script, "", { headers: { "if-none-match": file.get("etag") ?? "" } });
  strictEqual(again.status, 304);
  const off = await startKeeper("keeper-2", { ui: { enabled: false } }, openUi);
  const refusal = await request(`${off.url}/ui/`, "");
  deepStrictEqual([refusal.status, JSON.parse(refusal.text).detail], [
    404,
    "The web interface is off (ui.enabled)",
  ]);
  await off.close();
}

export async function signsIn({ page, token }: Site): Promise<void> {
  await signIn(page, "hunter2 ü");
  await shows(page.getByRole("alert"), "This is not a token");
  await signIn(page, `${token}x`);
  await shows(page.getByRole("alert"), "was not issued by this Keeper");
  await inspect(page, "sign-in");
  const [help] = await Promise.all([
    page.context().waitForEvent("page"),
    page.getByRole("link", { name: "Learn more" }).click(),
  ]);
  await help.getByRole("heading", { name: "The Keeper's web interface" }).waitFor();
  await help.close();
  await signIn(page, ` Bearer ${token} `);
  await page.getByText("No incarnations yet").waitFor();
  strictEqual(await page.evaluate("localStorage.length + document.cookie"), "0");
  await page.reload();
  await page.getByText("No incarnations yet").waitFor();
  await shows(region(page, "Get started").locator("[aria-current=step]"), "Add a host");
  await inspect(page, "empty-incarnations");
  await page.keyboard.press("c");
  await page.getByText("No services yet").waitFor();
  for (const name of ["Hosts", "Runs", "Schedules"]) {
    await openMenuItem(page, name);
    await page.getByText(`No ${name} yet`).waitFor();
    strictEqual(await page.getByRole("searchbox").count(), 0);
  }
}

export async function readsAuditLog({ page }: Site): Promise<void> {
  await page.goto("/ui/audit");
  const rows = page.getByRole("grid", { name: "Audit events" }).getByRole("row");
  await shows(rows, "schedule.deleted");
  await page.keyboard.type("/ONERROR");
  await rows.filter({ hasText: "schedule.deleted" }).first().waitFor({
    state: "detached",
  });
  await rows.filter({ hasText: "incarnation.unlocked" }).click();
  const event = region(page, "incarnation.unlocked");
  await shows(event, SHOWN);
  await inspect(page, "audit-event");
  await event.getByRole("link").click();
  await shows(page.getByRole("status"), "Failed");
}

export async function limitsOperator({ page, admin }: Site): Promise<void> {
  const permissions = [
    ...["list", "get", "history"].map((action) => `incarnation.${action}`),
    "incarnation.run on coven=dev",
  ];
  await admin("role.create", { name: "viewer", permissions });
  const { jwt } = await admin("operator.create", { aid: "viewer", roles: ["viewer"] });
  await page.goto("/ui/incarnations/shop");
  await button(page, "admin").click();
  await page.getByRole("menuitem", { name: "Sign out" }).click();
  await field(page, "Stay signed in on this device").check();
  strictEqual(await page.evaluate("sessionStorage.length"), 0);
  await signIn(page, jwt);
  const reasons = {
    "Run scenario": "Your permission incarnation.run does not cover shop",
    "Check drift": "Requires the permission incarnation.check-drift",
  };
  for (const [name, reason] of Object.entries(reasons)) {
    await button(page, name).and(page.getByTitle(reason)).and(page.locator("[aria-disabled=true]"))
      .waitFor();
  }
  await shows(page.getByRole("navigation", { name: "Main" }), /Incarnations\s*Runs\s*Help/);
  await page.goto("/ui/audit");
  await page.getByText("You are not allowed to see audit events").waitFor();
  const allow = async (path: string, ...permissions: string[]): Promise<void> => {
    await admin("role.update", { name: "viewer", permissions });
    await page.goto(path);
  };
  await allow("/ui/", "operator.list");
  await page.getByText("Your roles allow no page").waitFor();
  await inspect(page, "no-permissions");
  await allow("/ui/", "soul.list on coven=db");
  await page.getByRole("link", { name: "Pending 1" }).waitFor();
  await allow("/ui/incarnations/shop", "incarnation.get", "incarnation.run on coven=web");
  await shows(region(page, "Runs"), "Requires the permission incarnation.history");
  await inspect(page, "few-permissions");
  await button(page, "Run scenario").click();
  await field(page, "text").fill("By the viewer");
  await button(page, "Run").click();
  await shows(region(page, "State"), "By the viewer");
  const other = await page.context().newPage();
  await other.goto("/ui/incarnations/none");
  await other.getByText('There is no incarnation "none"').waitFor();
  await admin("operator.revoke", { aid: "viewer" });
  for (const each of [page, other]) await field(each, "Token").waitFor();
  ok(await page.evaluate("localStorage.length === 0"));
}
