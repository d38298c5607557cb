// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { redactConfig } from "./redact.ts";
import { goldenTest, readGolden } from "./testing.ts";

Deno.test("redactConfig() leaves empty secrets and everything else alone", () => {
  const text = `version: v1alpha1
machine:
    type: worker
    token: abc
    ca:
        crt: YQ==
        key: ""
    certSANs: []
cluster: null
---
apiVersion: v1alpha1
kind: SideroLinkConfig
apiUrl: https://a.example.org?jointoken=b&grpc_tunnel=true
uniqueToken: c
`;
  const expected = text.replace("token: abc", "token: '******'")
    .replace("jointoken=b&grpc_tunnel=true", "grpc_tunnel=true&jointoken=%2A%2A%2A%2A%2A%2A")
    .replace("uniqueToken: c", "uniqueToken: '******'");
  assert.equal(redactConfig(text), expected);
});

goldenTest("redactConfig() matches the redacted golden examples", () => {
  for (const path of ["k8s/serviceaccountconfig", "network/wireguardconfig"]) {
    const redacted = redactConfig(readGolden(`talos/types/${path}.yaml`));
    const expected = readGolden(`talos/types/${path}_redacted.yaml`);
    assert.equal(redacted.replaceAll("'******'", "REDACTED"), expected, path);
  }
});

Deno.test("redactConfig() hides all of a kernel argument with a space in it", () => {
  const text = "machine: {install: {extraKernelArgs: [talos.environment=A=b hush, quiet]}}";
  assert.match(redactConfig(text), /- talos.environment=REDACTED\n +- quiet\n/);
});

Deno.test("redactConfig() hides the secrets of the documents of Talos 1.15", () => {
  const documents = [
    "BGPInstanceConfig, name: a, neighbors: [{authPassword: hush}]",
    "EtcdCAConfig, issuingCA: {cert: shown, key: hush}",
    "InlineDataVolumeConfig, name: a, secret: true, files: {hush: {contents: hush}}",
    "InlineDataVolumeConfig, name: b, files: {a: {contents: shown}}",
    "KubeAuthenticationWebhookConfig, kubeconfig: hush",
    "KubeAuthorizerConfig, name: a, kubeconfig: hush",
    "KubeCredentialProviderConfig, configFiles: [{name: shown, content: hush}]",
    "VirtualMachineConfig, name: a, guest: {cloudInit: {metaData: shown, userData: hush}}",
  ];
  const text = documents.map((fields) => `---\n{apiVersion: v1alpha1, kind: ${fields}}\n`).join("");
  const redacted = redactConfig(text);
  assert.doesNotMatch(redacted, /hush/);
  assert.equal(redacted.match(/shown/g)?.length, 4);
});
