// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual, throws } from "node:assert/strict";
import { parseDocuments } from "../documents.ts";
import { migrateConfig } from "./migration.ts";
import { newBundle, renderConfig } from "./testing.ts";

const bundle = await newBundle();

function convert(patch: string, version?: string) {
  const { config, kept } = migrateConfig(
    renderConfig(bundle, "controlplane", [patch], "v1.11.5"),
    version,
  );
  const documents = parseDocuments(config);
  return {
    config,
    kinds: documents.map(({ kind }) => kind),
    kept: kept.map(({ field, reason }) => `${field}: ${reason}`).join("\n"),
    valuesOf: (wanted: string) =>
      documents.filter(({ kind }) => kind === wanted).map(({ value }) => {
        const { apiVersion: _version, kind: _kind, ...fields } = value;
        return JSON.parse(JSON.stringify(fields));
      }),
  };
}

Deno.test("a conversion keeps the providers, order and names of the encryption keys", () => {
  const old = btoa("0".repeat(32));
  const { valuesOf } = convert(`cluster: {aescbcEncryptionSecret: ${old}}`);
  const providers = [
    { secretbox: { keys: [{ name: "key2", secret: bundle.secrets.secretboxEncryptionSecret }] } },
    { aescbc: { keys: [{ name: "key1", secret: old }] } },
    { identity: {} },
  ];
  deepStrictEqual(valuesOf("KubeEtcdEncryptionConfig"), [
    { config: { resources: [{ providers, resources: ["secrets"] }] } },
  ]);
});

Deno.test("a conversion writes the authentication and the authorizers that were implied", () => {
  const plain = convert("machine: {}");
  const [node, rbac] = [{ name: "node", type: "Node" }, { name: "rbac", type: "RBAC" }];
  deepStrictEqual(plain.valuesOf("KubeAuthorizerConfig"), [node, rbac]);
  deepStrictEqual(plain.valuesOf("KubeAuthenticationConfig"), [
    { configuration: { anonymous: { enabled: false } } },
  ]);
  const hook = { name: "own", type: "Webhook", webhook: { timeout: "3s" } };
  const own = convert(JSON.stringify({
    cluster: {
      apiServer: { extraArgs: { "anonymous-auth": "true" }, authorizationConfig: [hook] },
    },
  }));
  deepStrictEqual(own.valuesOf("KubeAuthorizerConfig"), [node, rbac, hook]);
  deepStrictEqual(own.valuesOf("KubeAuthenticationConfig"), [
    { configuration: { anonymous: { enabled: true } } },
  ]);
});

Deno.test("a conversion names what it leaves, and a second one changes nothing", () => {
  const { config, kept } = convert("machine: {}");
  match(kept, /^machine.install: [^\n]*$/);
  strictEqual(migrateConfig(config).config, config);
  const cases: [patch: string, absent: string, reason: RegExp][] = [
    [
      "machine: {kubelet: {extraMounts: [{destination: /var/a}]}}",
      "KubeletConfig",
      /^machine.kubelet: .*extraMounts/,
    ],
    [
      "cluster: {apiServer: {extraArgs: {oidc-client-id: a}}}",
      "KubeAuthenticationConfig",
      /^cluster.apiServer: .*oidc-client-id/,
    ],
    [
      "{apiVersion: v1alpha1, kind: KubeAuthenticationConfig, configuration: {jwt: []}}",
      "KubeAPIServerConfig",
      /^cluster.apiServer: Talos ignores/,
    ],
    ["cluster: {proxy: {extraArgs: {v: '2'}}}", "KubeProxyConfig", /^cluster.proxy: .*extraArgs/],
  ];
  for (const [patch, absent, reason] of cases) {
    const { kinds, kept } = convert(patch);
    strictEqual(kinds.includes(absent), false, patch);
    match(kept, reason);
  }
});

Deno.test("a conversion writes only the documents that its Talos version has", () => {
  const { kinds, kept } = convert("machine: {network: {nameservers: [192.0.2.53]}}", "1.12.6");
  deepStrictEqual([kinds, kept], [["v1alpha1", "HostnameConfig", "ResolverConfig"], ""]);
});

Deno.test("a conversion refuses a patch, and what Talos refuses", () => {
  throws(() => migrateConfig("machine: {nodeLabels: {a: b}}"), /Cannot convert a patch/);
  throws(() => convert("machine: {nodeLabels: {'a b': c}}"), /Talos refuses it.*a b/);
});

Deno.test("a conversion does not ask to rewrite an empty setting", () => {
  const config = renderConfig(bundle, "controlplane", [], "v1.11.5")
    .replace(/^machine:\n/m, "$&    registries: {}\n")
    .replace(/^cluster:\n/m, "$&    extraManifests: []\n");
  const fields = migrateConfig(config).kept.map(({ field }) => field);
  deepStrictEqual(fields.filter((field) => /registries|extraManifests/.test(field)), []);
});

Deno.test("an empty file is named as such, because a redirection onto the input leaves one", () => {
  throws(() => migrateConfig(""), /The file is empty/);
});

Deno.test("a conversion writes PTP devices into their own section, and keeps a mixed list", () => {
  deepStrictEqual(convert("machine: {time: {servers: [/dev/ptp0]}}").valuesOf("TimeSyncConfig"), [
    { ptp: { devices: ["/dev/ptp0"] } },
  ]);
  for (const version of ["1.12.6", "1.15.0"]) {
    const mixed = convert("machine: {time: {servers: [/dev/ptp0, a.example.org]}}", version);
    deepStrictEqual(mixed.valuesOf("TimeSyncConfig"), []);
    match(mixed.kept, /^machine.time: /);
  }
});

Deno.test("a conversion writes etcd's documents only for Talos 1.15", () => {
  const patch = "cluster: {etcd: {extraArgs: {election-timeout: '5000'}}}";
  deepStrictEqual(convert(patch).valuesOf("EtcdCAConfig"), []);
  const { config, valuesOf } = convert(patch, "1.15.0");
  const { crt: cert, key } = bundle.certs.etcd;
  deepStrictEqual(valuesOf("EtcdCAConfig"), [{ issuingCA: { cert, key } }]);
  deepStrictEqual(valuesOf("EtcdMemberConfig"), [{ extraArgs: { "election-timeout": "5000" } }]);
  strictEqual(migrateConfig(config).config, config);
  const installed = convert("machine: {install: {image: 'example.org/installer:v1.15.0'}}");
  deepStrictEqual(installed.valuesOf("EtcdMemberConfig"), [{}]);
  match(
    convert("cluster: {etcd: {subnet: 192.0.2.0/24}}", "1.15.0").kept,
    /^cluster.etcd: .*subnet/,
  );
});

Deno.test("a conversion says which files can become an EtcFileConfig, and by what name", () => {
  const { kept } = convert("machine: {files: [{path: /var/a, op: create}]}");
  match(kept, /machine.files: .*named without "\/etc\/".*in \/var, have no document/);
});

Deno.test("a conversion for an unknown Talos names the version whose rules it follows", () => {
  const future = "{apiVersion: v1alpha1, kind: FutureConfig, size: 1}";
  const config = `${renderConfig(bundle, "worker").replace("v1.13.2", "v1.99.0")}---\n${future}\n`;
  const converted = migrateConfig(config);
  match(converted.config, /FutureConfig/);
  match(converted.notice ?? "", /^not checked for Talos 1.99.0: /);
  throws(
    () => convert("machine: {nodeLabels: {'a b': c}}", "1.99"),
    /Talos 1.\d+.\d+ refuses.*not checked/,
  );
});
