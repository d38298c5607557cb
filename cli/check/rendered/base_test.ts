// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { migrateConfig } from "../../../talos/config/convert/migration.ts";
import { newBundle, renderConfig } from "../../../talos/config/convert/testing.ts";
import { redactConfig } from "../../../talos/config/redact.ts";
import {
  BASE,
  bundle,
  cluster,
  compare,
  type Files,
  named,
  otherBundle,
  SYSCTL,
} from "./testing.ts";

Deno.test("an unchanged rendering is silent, whatever its names, order, line ends and secrets", async () => {
  const [main, ...others] = loadConfig(BASE["c-w1.yaml"]).map((each) => encodeConfig([each]));
  const renderings: Files[] = [BASE, cluster([], otherBundle), {
    "a/b.yml": `\uFEFF# Generated.\n${BASE["c-cp.yaml"]}`.replaceAll("\n", "\r\n"),
    "c.YAML": [...others, main].join("---\n"),
    "d.yaml": BASE["c-w2.yaml"],
    "patch.yaml": SYSCTL,
    "json-patch.yaml": "- {op: remove, path: /debug}",
    "talosconfig": "context: a",
  }];
  for (const files of renderings) {
    const { text, report: _report, ...rest } = await compare(BASE, files);
    assert.deepEqual(rest, { code: 0, codes: [], lines: [] }, text);
    assert.match(text, /not checked .*--base reads no cluster/);
    assert.doesNotMatch(text, /^ +warning/m);
  }
});

Deno.test("secrets that were generated anew leave only the real change", async () => {
  for (const version of ["v1.13.2", "v1.14.1"]) {
    const { text, report: _report, ...rest } = await compare(
      cluster([SYSCTL], bundle, version),
      cluster([], otherBundle, version),
    );
    const lines = [["-sysctls:", '-vm.swappiness: "1"']];
    assert.deepEqual(rest, { code: 0, codes: ["NoReboot"], lines }, text);
    assert.match(text, /not checked +all 3 nodes: secrets: /);
  }
});

Deno.test("a single changed key is no new rendering of the secrets", async () => {
  const { text, code } = await compare(
    BASE,
    cluster(["machine: {token: hidden.0123456789abcdef}"]),
  );
  assert.equal(code, 3);
  assert.match(text, /not checked +all 3 nodes: machine.token: /);
  assert.doesNotMatch(text, /hidden\./);
});

Deno.test("a file with other secrets than the rest of its cluster is serious", async () => {
  const anew = cluster([], otherBundle);
  const added = (keys: typeof bundle) => (
    { "c-w3.yaml": renderConfig(keys, "worker", [named("w3", 4)]) }
  );
  const strays = async (base: Files, config: Files) =>
    (await compare(base, config)).text.match(/(?<=SERIOUS +)\S.*(?=: the files have other keys)/g)
      ?.join().replace(/\S+\//g, "");
  assert.equal(await strays(BASE, { ...BASE, "c-w2.yaml": anew["c-w2.yaml"] }), "w2");
  assert.equal(await strays(BASE, { ...anew, "c-cp.yaml": BASE["c-cp.yaml"] }), "w1, w2");
  assert.equal(await strays(BASE, { ...BASE, ...added(otherBundle) }), "c-w3.yaml");
  assert.equal(await strays(BASE, { ...anew, ...added(otherBundle) }), undefined);
  // A script may make up secrets for each file.
  const mixed = { ...BASE, "c-w2.yaml": anew["c-w2.yaml"] };
  const remixed = { ...anew, "c-w2.yaml": BASE["c-w2.yaml"], ...added(await newBundle()) };
  assert.equal(await strays(mixed, remixed), undefined);
});

Deno.test("files that are no configurations do not fail an unchanged folder", async () => {
  const value = "ENC[AES256_GCM,data:YQ==,iv:YQ==,tag:YQ==,type:str]";
  const sops = `sops: {mac: "${value}", version: 3.9.0}\n`;
  const files = {
    ...BASE,
    "patch.sops.yaml": `machine: {env: {A: "${value}"}}\n${sops}`,
    "document.sops.yaml": `apiVersion: ${value}\nkind: ${value}\n${sops}`,
    "template.yaml": "machine:\n  network:\n    hostname: {{ .Name }}\n",
    "comment.yaml": "# Nothing yet.\n",
  };
  const { text, code } = await compare(files, files);
  assert.equal(code, 0, text);
  const whole = `machine: {ca: {crt: "${value}"}}\n${sops}`;
  await assert.rejects(compare(BASE, { ...BASE, "c-w1.yaml": whole }), /Cannot decrypt/);
});

Deno.test("a converted rendering has no reboot and no risk, also with other secrets", async () => {
  const more = ["machine: {kernel: {modules: [{name: nbd}]}}", SYSCTL];
  const converted = Object.entries(cluster(more, otherBundle))
    .map(([name, text]) => [name, migrateConfig(text).config]);
  const files = Object.fromEntries(converted);
  const { text, code, codes } = await compare(cluster(more), files, { talos: "1.14.1" });
  assert.deepEqual([code, new Set(codes)], [0, new Set(["NoReboot"])], text);
  assert.doesNotMatch(text, /the change of .*cluster\.(?:id|secret|ca)/);
  const added = migrateConfig(renderConfig(otherBundle, "worker", [named("w3", 4)])).config;
  const grown = await compare(cluster(more), { ...files, "w3.yaml": added }, { talos: "1.14.1" });
  assert.equal(grown.code, 0, grown.text);
  assert.match((await compare(cluster(more), files)).text, /SERIOUS .*requires Talos 1.14/);
});

Deno.test("documents that are too new for --talos are serious, also if the base has them", async () => {
  const files = Object.fromEntries(
    Object.entries(BASE).map(([name, text]) => [name, migrateConfig(text).config]),
  );
  const { text, code } = await compare(files, files, { talos: "1.12.6" });
  assert.match(text, /SERIOUS .*requires Talos 1.14/);
  assert.equal(code, 1);
  assert.equal((await compare(files, files, { talos: "1.14.1" })).code, 0);
});

Deno.test("a change does not pass if its file in the base is unreadable", async () => {
  const broken = { ...BASE, "c-w2.yaml": `${BASE["c-w2.yaml"]}\n: [` };
  const { text, code } = await compare(broken, BASE);
  assert.equal(code, 3, text);
});

Deno.test("a file keeps its node when its name or address changes, or copies another's", async () => {
  const withWorker = (...patches: string[]) => (
    compare(BASE, { ...BASE, "c-w2.yaml": renderConfig(bundle, "worker", patches) })
  );
  assert.match((await withWorker(named("w3", 3))).text, /SERIOUS +w2: node "w2" is renamed/);
  assert.match((await withWorker(named("w2", 9))).text, /SERIOUS +w2: the node IP changes/);
  assert.match((await withWorker(named("w1", 3))).text, /SERIOUS +w2: .*same host name "w1"/);
  assert.match((await withWorker(named("w2", 2))).text, /SERIOUS +w2: .*the address 192.0.2.2/);
  const swapped = await compare(BASE, {
    ...BASE,
    "c-w1.yaml": renderConfig(bundle, "worker", [named("w2", 2)]),
    "c-w2.yaml": renderConfig(bundle, "worker", [named("w1", 3)]),
  });
  assert.match(swapped.text, /SERIOUS +w1: node "w1" is renamed to "w2"/);
});

Deno.test("files and nodes that are left over are named, and a new node is checked", async () => {
  const { "c-w2.yaml": _removed, ...kept } = BASE;
  const added = (host: number) => ({
    "c-w3.yaml": renderConfig(bundle, "worker", [named("w3", host)]),
  });
  const { text, code } = await compare(BASE, { ...kept, ...added(4) });
  assert.equal(code, 0);
  assert.match(text, /warning +\S+c-w3.yaml: no node is left for the file/);
  assert.match(text, /warning +w2: no file is for the node/);
  assert.match((await compare(BASE, { ...BASE, ...added(2) })).text, /SERIOUS .*address 192.0.2.2/);
  await assert.rejects(compare(BASE, added(4)), /Cannot match \S+c-w3.yaml to any of the nodes/);
  await assert.rejects(compare(BASE, { "a.yaml": SYSCTL }), /no whole machine configuration/);
});

Deno.test("a file that a generator has left broken is serious, and quotes no value", async () => {
  const worker = BASE["c-w1.yaml"];
  const cases: [text: string, RegExp][] = [
    ["", /c-w1.yaml: the file is empty/],
    [worker.replace(/^ {4}ca:\n(?: {8}.*\n)+/m, ""), /w1: .*issuing CA/],
    [worker.replace("machine:\n", "machin:\n"), /c-w1.yaml: .*no whole machine configuration/],
    [`${worker}a: [`, /c-w1.yaml: decode error/],
    [worker.replace(/crt: \S+/, "crt: op://vault/hidden-item"), /w1: machine.ca.crt: /],
    [worker.replace("machine:\n", "machine:\n    pasword: hidden-value\n"), /w1: machine.pasword/],
  ];
  for (const [broken, line] of cases) {
    const { text, code } = await compare(BASE, { ...BASE, "c-w1.yaml": broken });
    assert.equal(code, 1, text);
    assert.match(text, line);
    assert.doesNotMatch(text, /hidden-/);
  }
});

Deno.test("redacted files can be compared, and placeholders are named", async () => {
  const edited = (files: Files, edit: (text: string) => string): Files =>
    Object.fromEntries(Object.entries(files).map(([name, text]) => [name, edit(text)]));
  const redacted = await compare(
    edited(BASE, redactConfig),
    edited(cluster([SYSCTL]), redactConfig),
  );
  assert.deepEqual([redacted.code, redacted.codes], [0, ["NoReboot"]], redacted.text);
  const templates = edited(BASE, (text) => text.replace(/crt: \S+/, "crt: op://a/b"));
  const { code, text } = await compare(templates, templates);
  assert.equal(code, 3);
  assert.match(text, /the base is invalid: machine.ca.crt/);
});

Deno.test("new versions in a rendering get the pre-checks of their upgrades", async () => {
  const bumped = (from: string, to: string) =>
    compare(
      BASE,
      Object.fromEntries(
        Object.entries(BASE).map(([name, text]) => [name, text.replaceAll(from, to)]),
      ),
    );
  assert.match((await bumped("v1.34.1", "v1.36.0")).text, /SERIOUS .*cannot skip a minor/);
  assert.equal((await bumped("v1.34.1", "v1.35.0")).code, 0);
  const gone = await bumped(
    "example.org/installer:v1.13.2",
    "ghcr.io/siderolabs/installer:v1.14.1",
  );
  assert.match(gone.text, /warning .*installer is not published/);
  const { text, code } = await bumped("v1.13.2", "v1.14.1");
  assert.equal(code, 0, text);
  assert.match(text, /from Talos 1.13.2 into 1.14.1/);
  assert.match(text, /machine.install.image takes effect only at the next installation or upgrade/);
});

Deno.test("a new flag that its component does not know is serious", async () => {
  const flags = "cluster: {apiServer: {extraArgs: {api_audiences: a, api-audience: a}}}";
  const { text, code } = await compare(BASE, cluster([flags]));
  assert.deepEqual(text.match(/SERIOUS .*? --[\w-]+/g), [
    "SERIOUS      cp: kube-apiserver 1.34 has no flag --api-audience",
  ]);
  assert.equal(code, 1);
  assert.deepEqual((await compare(cluster([flags]), cluster([flags, SYSCTL]))).codes, ["NoReboot"]);
});

Deno.test("a new network document is named as a whole, with the advice to try it", async () => {
  const vlan = "{apiVersion: v1alpha1, kind: VLANConfig, name: eth1.7, vlanID: 7, parent: eth1}";
  assert.match(
    (await compare(BASE, cluster([vlan]))).text,
    /the change of VLANConfig\/eth1.7 without a reboot\n.*--mode=try/,
  );
});

Deno.test("a firewall is checked against the static addresses of the other nodes", async () => {
  const firewall = (subnet: string) =>
    cluster([
      `{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: a, portSelector: {ports: [6443], protocol: tcp}, ingress: [{subnet: ${subnet}}]}`,
    ]);
  assert.equal((await compare(BASE, firewall("192.0.2.0/24"))).code, 0);
  assert.match((await compare(BASE, firewall("192.0.2.2/32"))).text, /SERIOUS +cp: .*192.0.2.3/);
});
