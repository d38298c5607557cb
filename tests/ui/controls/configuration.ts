// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps for secrets, manifests and risks. @module */

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { enrol } from "../../../access/accounts/testing.ts";
import { listResources, peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../../adapters/git/testing.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { KubernetesManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import { button, confirmPreview, preview } from "../clusters/page_actions.ts";
import { fill, go, writeInEditor } from "../setup/page_actions.ts";
import { type Fixture, inspect } from "./fixture.ts";

const EVERYTHING_IN_PAGE = `JSON.stringify([document.documentElement.outerHTML, location.href,
  history.state, localStorage, sessionStorage,
  [...document.querySelectorAll("input,textarea")].map((field) => field.value)])`;

function untilApplied({ ui }: Fixture, text: string): Promise<void> {
  return ui.until(text, () => ui.fleet.machines.some(({ config }) => config?.includes(text)))
    .catch((cause) => {
      const waits = listResources(ui.state, ControllerWait)
        .filter(({ spec }) => spec.code !== "NotApplicable")
        .map(({ spec }) => `${spec.itemId} ${spec.code}: ${spec.reason}`);
      throw new Error(`No machine has "${text}":\n${waits.join("\n")}`, { cause });
    });
}

/** Creates, uses, changes, reverts and deletes secrets. */
export async function secretSteps(fixture: Fixture): Promise<void> {
  const { ui, page, t } = fixture;
  const valueOf = (name: string) => peekResource(ui.state, ConfigSecret, `one/${name}`)?.spec.value;
  const item = async (name: string, label: string) => {
    await button(page.getByRole("row", { name }), "Actions").click();
    return page.getByRole("menuitem", { name: label, exact: true });
  };
  await t.step("a secret is created, and a patch uses it", async () => {
    await go(page, "/clusters/one/config?tab=secrets");
    for (const [Name, Value] of [["dns", "10.96.0.77\n"], ["pem", "first line\nsecond line\n"]]) {
      await button(page, "New secret").click();
      await fill(page, { Name: ` ${Name}`, Value: Value ?? "" });
      if (Name === "pem") await inspect(page, "secret-form");
      await button(page, "Preview").click();
      await confirmPreview(page);
    }
    deepStrictEqual([valueOf("dns"), valueOf("pem")], ["10.96.0.77", "first line\nsecond line\n"]);
    doesNotMatch(await page.evaluate(EVERYTHING_IN_PAGE), /10\.96\.0\.77|second line/);
    await button(page, "New patch").click();
    await fill(page, { Name: "resolver" });
    await writeInEditor(page, "Patch", 'machine: {kubelet: {clusterDNS: ["$(secret:dns)"]}}');
    await button(page, "Preview").click();
    await confirmPreview(page);
    await untilApplied(fixture, "10.96.0.77");
    const patch = peekResource(ui.state, ConfigPatch, "500-one-resolver");
    strictEqual(patch?.metadata.annotations.name, "resolver");
  });
  await t.step("a risky value needs an acknowledgement, and is reverted", async () => {
    await page.getByRole("tab", { name: "Secrets" }).click();
    await page.getByRole("row", { name: /dns.*500-one-resolver/ }).waitFor();
    await inspect(page, "secrets");
    await (await item("dns", "Set a new value")).click();
    await fill(page, { Value: "no-address" });
    await button(page, "Preview").click();
    await preview(page).getByLabel("Acknowledge the risks").check();
    doesNotMatch(await preview(page).innerHTML(), /no-address|10\.96\.0\.77/);
    await inspect(page, "secret-preview");
    await confirmPreview(page);
    await untilApplied(fixture, "no-address");
    await page.getByRole("row", { name: /dns 500-one-resolver 2 / }).waitFor();
    await (await item("dns", "Revert to the previous value")).click();
    await confirmPreview(page);
    await untilApplied(fixture, "10.96.0.77");
    doesNotMatch(await page.evaluate(EVERYTHING_IN_PAGE), /no-address|10\.96\.0\.77/);
  });
  await t.step("only an unused secret is deleted", async () => {
    ok(await (await item("dns", "Delete")).isDisabled());
    await page.keyboard.press("Escape");
    await (await item("pem", "Delete")).click();
    await confirmPreview(page, "Delete", "pem");
    strictEqual(valueOf("pem"), undefined);
  });
}

/** Tries, applies and deletes a manifest group. */
export async function manifestSteps({ ui, page, cluster, t }: Fixture): Promise<void> {
  const stored = () =>
    cluster.objects.list("ConfigMap", "default").map(({ data }) => ({ ...data as object }));
  const group = page.getByRole("group", { name: "500-one-shop", exact: true });
  const write = (data: string) =>
    writeInEditor(
      page,
      "Manifests",
      `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: shop, namespace: default}\ndata: {${data}}\n`,
    );
  await t.step("a manifest group is tried, applied and deleted", async () => {
    await go(page, "/clusters/one?tab=workloads");
    await page.getByRole("link", { name: "Manage manifests" }).click();
    await button(page, "New manifest group").click();
    await fill(page, { Name: "shop" });
    await write('title: "<b>Shop</b>"');
    await page.getByLabel("Dry run", { exact: true }).check();
    await inspect(page, "manifest-form");
    await button(page, "Preview").click();
    match(await preview(page).innerText(), /mode: FULL/);
    await confirmPreview(page);
    await group.getByText("<b>Shop</b>").waitFor();
    await inspect(page, "manifests");
    deepStrictEqual(stored(), []);
    await button(group, "Edit").click();
    await page.getByLabel("Dry run", { exact: true }).uncheck();
    await write('title: "<b>Shop</b>", dns: "$(secret:dns)"');
    await button(page, "Preview").click();
    await confirmPreview(page);
    await group.getByText("applied").waitFor();
    deepStrictEqual(stored(), [{ title: "<b>Shop</b>", dns: "10.96.0.77" }]);
    await button(group, "Delete").click();
    await preview(page).getByText("Deletes from Kubernetes").waitFor();
    await confirmPreview(page, "Delete", "500-one-shop");
    await ui.until(
      "the group and its object are gone",
      () => stored().length + listResources(ui.state, KubernetesManifestGroup).length === 0,
    );
  });
}

/** Acknowledges the risk of a stored change, and one that holds back a git source. */
export async function riskSteps(fixture: Fixture): Promise<void> {
  const { ui, page, t } = fixture;
  const acknowledge = async (comment: string) => {
    await button(page, "Acknowledge the risk").click();
    await fill(page, { Comment: comment });
    await button(page, "Preview").click();
    await confirmPreview(page, "Acknowledge");
  };
  await t.step(
    "a stored change waits for an acknowledgement, which a Reader cannot give",
    async () => {
      await putResource(ui.state, ConfigPatch, {
        id: "600-one-dns",
        labels: { [LABEL_CLUSTER]: "one" },
        spec: { data: "machine: {kubelet: {clusterDNS: [stored.example]}}" },
      });
      const reader = await ui.open("/ui/clusters/one", { role: "Reader" });
      for (const name of ["Acknowledge the risk", "Edit labels", "Release channel"]) {
        await reader.getByRole("button", { name, disabled: true }).waitFor();
      }
      await go(reader, "/clusters/one/config?tab=secrets");
      await reader.getByText("You are not allowed to see secrets").waitFor();
      await reader.close();
      await go(page, "/clusters/one");
      await page.getByText("A change of cluster one waits for an acknowledgement").waitFor();
      await inspect(page, "risk");
      ok(ui.fleet.machines.every(({ config }) => !config?.includes("stored.example")));
      const comments = new Set<string>();
      await Promise.all([
        acknowledge("a test"),
        ui.until("the comment is stored", () => {
          for (const { spec } of listResources(ui.state, RiskAcknowledgement)) {
            comments.add(spec.comment);
          }
          return comments.has("a test");
        }),
      ]);
      await untilApplied(fixture, "stored.example");
    },
  );
  await t.step("a git source waits for an acknowledgement, and keeps other patches", async () => {
    await using repository = await createRepository();
    await using git = await serveHttps(repository);
    const [plane, ...workers] = ui.ids;
    const patches = [{
      name: "dns",
      inline: { machine: { kubelet: { clusterDNS: ["git.example"] } } },
    }];
    const versions = { talos: { version: "v1.12.11" }, kubernetes: { version: "v1.34.1" } };
    await repository.commit({
      "one.yaml": [
        { kind: "Cluster", name: "one", labels: { env: "prod" }, ...versions, patches },
        { kind: "ControlPlane", machines: [plane] },
        { kind: "Workers", machines: workers },
      ].map((document) => JSON.stringify(document)).join("\n---\n"),
    });
    await enrol(ui.state, "gitops", "Operator");
    await go(page, "/sources?dialog=add");
    await fill(page, {
      ...{ "Repository URL": git.remote.url, Name: "fleet", Account: "gitops" },
      ...{ "Token or password": GIT_PASSWORD, "CA certificates": git.remote.ca },
    });
    await button(page, "Preview").click();
    await confirmPreview(page, "Add");
    await button(page, "Acknowledge the risk").waitFor();
    await inspect(page, "source-risk");
    await acknowledge("");
    await untilApplied(fixture, "git.example");
    await go(page, "/clusters/one/config");
    await page.getByText("Patches and manifests that you add here are kept").waitFor();
    await inspect(page, "managed");
    strictEqual(peekResource(ui.state, ConfigPatch, "500-one-resolver")?.metadata.phase, "running");
    await go(page, "/clusters/one");
    await button(page, "Edit labels").click();
    await fill(page, { "Labels to set": "env=test" });
    await button(page, "Preview").click();
    await preview(page).getByText("that git source fleet manages").waitFor();
    await go(page, "/sources?source=fleet");
    await page.reload();
    await button(page, "Suspend").click();
    await confirmPreview(page, "Suspend");
  });
}
