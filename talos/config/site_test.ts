// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { SERVER_TUNNEL_ADDRESS } from "../../lib/base/tunnel.ts";
import { withPartialEdits } from "../partial_edits.ts";
import { parseContract } from "./contract.ts";
import { parseDocuments } from "./documents.ts";
import { withServerDocuments } from "./partial_config.ts";
import { redactConfig } from "./redact.ts";
import { siteDocuments, withoutPassword } from "./site.ts";
import { configAtSite, exampleSite, SITE_SECRETS } from "./testing_site.ts";
import { validateConfig } from "./validate/validate.ts";

const SITE = await exampleSite();
const KINDS = /^(?:TrustedRoots|RegistryMirror|TimeSync|Environment)Config$/;

function kindsOf(config: string): string {
  const kinds = parseDocuments(config).map(({ kind }) => kind).filter((kind) => KINDS.test(kind));
  return [...new Set(kinds)].join(" ").replaceAll("Config", "");
}

function assertValid(config: string, talosVersion: string): void {
  const findings = validateConfig(config, { talosVersion, mode: "cloud" });
  deepStrictEqual(findings.filter(({ severity }) => severity === "error"), [], talosVersion);
}

Deno.test("withSite() uses only the documents and fields that a contract knows", async () => {
  const expected = {
    "v1.7": "",
    "v1.8": "TrustedRoots",
    "v1.11": "TrustedRoots",
    "v1.12": "TrustedRoots RegistryMirror TimeSync",
    "v1.13": "TrustedRoots RegistryMirror TimeSync Environment",
    "v1.14": "TrustedRoots RegistryMirror TimeSync Environment",
  };
  for (const [version, kinds] of Object.entries(expected)) {
    const config = await configAtSite(SITE, version);
    assertValid(config, `${version}.0`);
    strictEqual(kindsOf(config), kinds, version);
    match(config, /BEGIN CERTIFICATE/);
    match(config, /https_proxy: http:\/\/site%40corp:zq9wk4%40secret@proxy.example.org:3128\n/);
    doesNotMatch(redactConfig(config), /zq9wk4/);
    match(config, /harbor\.example[^]*ntp\.example|ntp\.example[^]*harbor\.example/);
  }
});

Deno.test("withSite() lets the tunnel and the patched cluster's addresses bypass the proxy", async () => {
  const network = "{podSubnets: [100.64.0.0/16], serviceSubnets: [100.65.0.0/16], dnsDomain: k8s}";
  const patches = {
    "v1.12": `cluster: {network: ${network}}`,
    "v1.14": `{apiVersion: v1alpha1, kind: KubeNetworkConfig, ${network.slice(1)}`,
  };
  for (const [version, patch] of Object.entries(patches)) {
    const config = await configAtSite(SITE, version, patch, "machine: {env: {NO_PROXY: own.test}}");
    const lists = [...config.matchAll(/no_proxy: (.*,.*)/gi)].map(([, list = ""]) =>
      list.split(",")
    );
    strictEqual(lists.length, 2);
    const wanted = ["100.64.0.0/16", "100.65.0.0/16", ".k8s", "api.example.net", "own.test"];
    for (const host of [...wanted, SERVER_TUNNEL_ADDRESS, ".example.org"]) {
      ok(lists.every((list) => list.includes(host)), `${version}: ${host}`);
    }
  }
});

Deno.test("withSite() keeps what patches set, in either form", async () => {
  const document = (fields: string) => `{apiVersion: v1alpha1, ${fields}}`;
  const cases: readonly (readonly [string, RegExp])[] = [
    ["machine: {time: {servers: [own.test]}}", /ntp\.example/],
    ["machine: {time: {disabled: true}}", /ntp\.example/],
    [document("kind: TimeSyncConfig, ptp: {devices: [/dev/ptp0]}"), /ntp\.example/],
    ["machine: {registries: {mirrors: {ghcr.io: {endpoints: [https://own.test]}}}}", /harbor/],
    [document("kind: RegistryMirrorConfig, name: '*', endpoints: [url: http://a]"), /:5000/],
    ["machine: {env: {HTTPS_PROXY: http://own.test}}", /proxy\.example|no_proxy/],
  ];
  for (const [patch, absent] of cases) {
    const config = await configAtSite(SITE, "v1.13", patch);
    assertValid(config, "v1.13.0");
    doesNotMatch(config, absent);
  }
  const mixed = await configAtSite(SITE, "v1.13", "machine: {time: {bootTimeout: 5m}}");
  assertValid(mixed, "v1.13.0");
  match(mixed, /ntp\.example/);
  await rejects(
    configAtSite(SITE, "v1.13", "machine: {nodeAnnotations: {a: $(secret:@_site-proxy)}}"),
    /a config patch must not contain/,
  );
});

Deno.test("withServerDocuments() replaces the server's documents and keeps all others", async () => {
  const documents = siteDocuments(SITE, parseContract("v1.13"));
  const own = "{apiVersion: v1alpha1, kind: TimeSyncConfig, ntp: {servers: [own.test]}}";
  const first = withServerDocuments(own, documents, SITE_SECRETS);
  assertValid(first, "v1.13.0");
  match(first, /own\.test[^]*zq9wk4/);
  doesNotMatch(redactConfig(first), /zq9wk4|ntp\.example/);
  strictEqual(withServerDocuments(first, documents, SITE_SECRETS), first);
  const rest = siteDocuments(withoutPassword({ ...SITE, mirrors: [] }), parseContract("v1.13"));
  strictEqual(kindsOf(withServerDocuments(first, rest)), "TimeSync TrustedRoots");
  strictEqual(kindsOf(withServerDocuments(first, [])), "TimeSync");
  const emptied = withServerDocuments(withServerDocuments("", rest), []);
  assertValid(emptied, "v1.13.0");
  doesNotMatch(emptied, /BEGIN|ntp/);
  strictEqual(withServerDocuments("", []), "");
  const complete = await configAtSite(SITE, "v1.13");
  strictEqual(withServerDocuments(complete, rest), complete);
});

Deno.test("withPartialEdits() never lets an edit overwrite an applied configuration", async () => {
  for (const isEditFirst of [true, false]) {
    let config = "partial";
    const talos = withPartialEdits({
      readConfiguration: () => Promise.resolve(config),
      applyConfiguration: async (_target, bytes: Uint8Array) => {
        await Promise.resolve();
        config = new TextDecoder().decode(bytes);
      },
    });
    const target = { machineId: "a", address: "", boot: "" };
    const calls = [
      () => talos.editConfiguration(target, (text) => text === "partial" ? "edited" : text),
      () => talos.applyConfiguration(target, new TextEncoder().encode("complete")),
    ];
    await Promise.all((isEditFirst ? calls : calls.toReversed()).map((call) => call()));
    strictEqual(config, "complete");
  }
});

Deno.test("withPartialEdits() skips a machine in agent mode, and reports other failures", async () => {
  const editFailing = (code: "unimplemented" | "unavailable") =>
    withPartialEdits({
      readConfiguration: () => Promise.resolve(undefined),
      applyConfiguration: () => Promise.reject(new CodedError(code, "refused")),
    }).editConfiguration({ machineId: "a", address: "", boot: "" }, () => "edited");
  await editFailing("unimplemented");
  await rejects(editFailing("unavailable"), { code: "unavailable" });
});
