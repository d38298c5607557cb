// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { BASE, bundle, cluster, otherBundle, SYSCTL } from "../check/rendered/testing.ts";
import { listEffects } from "./effects.ts";
import type { ApplyPlan } from "./plan.ts";
import { findMismatch } from "./read_back.ts";
import { installImagesOf } from "./seed.ts";
import { edited, nodesOf, planOf } from "./testing.ts";

function refusalsOf({ report }: ApplyPlan): string[] {
  return [
    ...new Set(report.findings.flatMap(({ status, code }) => status === "serious" ? code : [])),
  ];
}

const patched = (patch: string) => edited((text) => applyPatches(text, [patch]));
const withTalos = (version: string) => edited((text) => text.replace(":v1.13.2", `:v${version}`));
const withKubernetes = (text: string) => text.replaceAll(":v1.34.1", ":v1.35.0");

Deno.test("unchanged files have no effect, and a comment has one", async () => {
  assert.deepEqual(listEffects(await planOf(BASE), [], {}), []);
  const plan = await planOf(edited((text, path) => path.includes("w1") ? `# a\n${text}` : text));
  assert.match(listEffects(plan, [], {}).join(), /^Applies the files to w1\./);
  assert.match(listEffects(plan, [], {}).join(), /Only comments or the formatting differ on w1\./);
  assert.doesNotMatch(listEffects(await planOf(cluster([SYSCTL])), [], {}).join(), /Only comments/);
});

Deno.test("a change that cannot be checked without the Kubernetes API is not refused", async () => {
  const plan = await planOf(cluster([SYSCTL]));
  assert.ok(plan.report.findings.some(({ status }) => status === "notChecked"));
  assert.deepEqual(refusalsOf(plan), []);
});

Deno.test("a serious finding is accepted by its ID or its code, also for the controllers", async () => {
  const files = patched("machine: {kubelet: {extraArgs: {max-podz: '1'}}}");
  const plan = await planOf(files);
  assert.deepEqual(refusalsOf(plan), ["UnknownFlag"]);
  const id = plan.report.findings.find(({ id }) => id !== "")?.id ?? "";
  for (const word of [id, " unknownflag,"]) {
    const accepted = await planOf(files, { accepted: [word] });
    assert.deepEqual([refusalsOf(accepted), [...accepted.acceptedCodes]], [[], ["UnknownFlag"]]);
  }
});

Deno.test("nothing accepts other CAs, or a file that joins a server", async () => {
  const accepted = ["IdentityChanged", "OtherSecrets", "ManagedByServer"];
  const other = await planOf(cluster([], otherBundle), { accepted });
  assert.ok(refusalsOf(other).includes("IdentityChanged"));
  const joins = patched(
    "{apiVersion: v1alpha1, kind: SideroLinkConfig, apiUrl: 'https://a.example'}",
  );
  assert.deepEqual(refusalsOf(await planOf(joins, { accepted })), ["ManagedByServer"]);
  const nodes = nodesOf(joins);
  assert.deepEqual(refusalsOf(await planOf(joins, { nodes })), ["ManagedByServer"]);
  assert.deepEqual(refusalsOf(await planOf(BASE, { nodes })), ["ManagedByServer"]);
  assert.deepEqual(refusalsOf(await planOf(BASE, { nodes, accepted })), []);
});

Deno.test("a new token needs an acceptance", async () => {
  const files = edited((text) => text.replace(bundle.trustdInfo.token, "abcdef.0123456789abcdef"));
  assert.deepEqual(refusalsOf(await planOf(files)), ["IdentityChanged"]);
  assert.deepEqual(refusalsOf(await planOf(files, { accepted: ["IdentityChanged"] })), []);
});

Deno.test("a file without a node is refused", async () => {
  const plan = await planOf(BASE, { nodes: nodesOf().slice(0, 2) });
  assert.deepEqual(refusalsOf(plan), ["FileWithoutNode"]);
});

Deno.test("a firewall or an address that cuts this computer off is refused", async () => {
  const files = patched(`{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: apid,
    portSelector: {ports: [50000], protocol: tcp}, ingress: [{subnet: 192.0.2.0/24}]}`);
  const cutsOff = async (...plan: Parameters<typeof planOf>) =>
    refusalsOf(await planOf(...plan)).includes("TalosApiCutOff");
  assert.equal(await cutsOff(files, { caller: "198.51.100.1" }), true);
  assert.equal(await cutsOff(files, { caller: "192.0.2.200" }), false);
  assert.equal(await cutsOff(files), false);
  assert.equal(await cutsOff(edited((text) => text.replace("192.0.2.2/", "192.0.2.22/"))), true);
});

Deno.test("only a changed installer upgrades Talos, and only the nodes that lack it", async () => {
  const files = withTalos("1.13.9");
  const nodes = nodesOf().map((node, at) => at === 0 ? { ...node, talosVersion: "1.13.9" } : node);
  assert.deepEqual([...(await planOf(files, { nodes })).talos?.installers.keys() ?? []], [
    "w1",
    "w2",
  ]);
  assert.equal((await planOf(files, { nodes: nodesOf(files) })).talos, undefined);
  assert.equal((await planOf(BASE, { nodes })).talos, undefined);
  assert.equal(
    (await planOf(withTalos("1.13.3"), {
      nodes: nodesOf().map((node) => ({ ...node, talosVersion: "1.13.9" })),
    })).talos,
    undefined,
  );
});

Deno.test("another schematic of the same version is an upgrade", async () => {
  const image = `factory.example/installer/${"a".repeat(64)}:v1.13.2`;
  const plan = await planOf(
    edited((text, path) => path.includes("w2") ? text.replace(/example.org\S*/, image) : text),
  );
  assert.deepEqual([...plan.talos?.installers ?? []].map(([id, each]) => [id, each.image]), [[
    "w2",
    image,
  ]]);
});

Deno.test("a downgrade is refused, unless it undoes an unfinished upgrade", async () => {
  assert.deepEqual(refusalsOf(await planOf(withTalos("1.13.1"))), ["UnrequestedDowngrade"]);
  const nodes = nodesOf().map((node, at) => at === 0 ? { ...node, talosVersion: "1.13.9" } : node);
  const undo = await planOf(BASE, { nodes, notes: { talos: "1.13.9" } });
  assert.deepEqual([refusalsOf(undo), [...undo.talos?.installers.keys() ?? []]], [[], ["cp"]]);
});

Deno.test("files with several versions are refused", async () => {
  for (const edit of [withKubernetes, (text: string) => text.replace(":v1.13.2", ":v1.13.9")]) {
    const files = edited((text, path) => path.includes("w1") ? edit(text) : text);
    const plan = await planOf(files, { accepted: ["MixedVersions"] });
    assert.ok(refusalsOf(plan).includes("MixedVersions"));
  }
});

Deno.test("a repeated Kubernetes upgrade lowers no component", async () => {
  const halfway = edited((text) => text.replace("apiserver:v1.34.1", "apiserver:v1.35.0"));
  const plan = await planOf(edited(withKubernetes), { nodes: nodesOf(halfway) });
  assert.deepEqual(plan.kubernetes, { version: "1.35.0", isRevert: false });
  const versions = { "kube-apiserver": "1.34.1", "kube-scheduler": "1.35.0", kubelet: "1.34.1" };
  const text = installImagesOf(plan).render?.("cp", [], { versions, known: ["1.34.1", "1.35.0"] });
  assert.deepEqual(text?.match(/[\w-]+(?=:v1\.35\.0)/g), ["kube-apiserver", "kube-scheduler"]);
  const undo = await planOf(BASE, { nodes: nodesOf(halfway), notes: { kubernetes: "1.35.0" } });
  assert.deepEqual([refusalsOf(undo), undo.kubernetes?.isRevert], [[], true]);
});

Deno.test("the read-back compares bytes, the next boot, the image and the readiness", async () => {
  const files = withTalos("1.13.9");
  const plan = await planOf(files);
  const [planned, after] = [plan.nodes[0], nodesOf(files)[0]];
  assert.ok(planned && after);
  const good = { ...after, talosVersion: "1.13.9" };
  assert.equal(findMismatch(plan, planned, good), undefined);
  const bad = [{ config: `${good.config}\n` }, { storedConfig: planned.config }, {
    isReady: false,
  }];
  for (const found of [undefined, after, ...bad.map((each) => ({ ...good, ...each }))]) {
    assert.match(findMismatch(plan, planned, found) ?? "", /^cp /);
  }
  assert.equal(
    findMismatch(plan, { ...planned, isReady: false }, { ...good, isReady: false }),
    undefined,
  );
});
