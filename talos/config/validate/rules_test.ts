// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { documentTypes, MAIN_KIND } from "../schema/schema.ts";
import { DOCUMENT_CHECKS, KINDS_WITHOUT_RULES } from "./rules.ts";
import { BY_RELEASE, REFUSED } from "./testing_cases.ts";
import { configOf, mainOf, SAMPLES } from "./testing_samples.ts";
import { listConfigErrors, validateConfig } from "./validate.ts";

const KINDS = [...documentTypes().keys()].sort();

function errorsOf(documents: readonly string[], talosVersion?: string): string {
  return validateConfig(configOf(documents), { mode: "cloud", ...talosVersion && { talosVersion } })
    .filter(({ severity }) => severity === "error").map(({ message }) => message).join("\n");
}

Deno.test("every kind of document has rules, or is listed as having none in Talos", () => {
  const stated = [MAIN_KIND, ...Object.keys(DOCUMENT_CHECKS), ...KINDS_WITHOUT_RULES];
  assert.deepEqual(stated.sort(), KINDS);
});

Deno.test("every kind of document has a valid sample for the comparison with Talos's library", () => {
  const kinds = new Set(SAMPLES.flat().map((document) => document.split(" ")[0]));
  assert.deepEqual([...kinds].sort(), KINDS);
  for (const sample of SAMPLES) assert.equal(errorsOf(sample), "", sample.join("\n"));
});

Deno.test("validateConfig() refuses what the newest Talos refuses", () => {
  for (const [documents, error] of REFUSED) {
    const errors = errorsOf(documents);
    assert.ok(errors.includes(error), `want "${error}", got "${errors}"`);
  }
});

Deno.test("validateConfig() applies a rule only to the releases that have it", () => {
  for (const [documents, refusing, accepting] of BY_RELEASE) {
    for (const version of refusing.split(" ")) {
      assert.notEqual(errorsOf(documents, version), "", `${version}: ${documents}`);
    }
    for (const version of accepting.split(" ")) {
      assert.equal(errorsOf(documents, version), "", `${version}: ${documents}`);
    }
  }
});

Deno.test("validateConfig() quotes nothing of a kubeconfig or of a secret volume", () => {
  const errors = errorsOf([
    "KubeAuthenticationWebhookConfig kubeconfig: '{current-context: hush}'",
    "KubeAuthorizerConfig name: a, type: Webhook, webhook: {a: b}, kubeconfig: '[hush'",
    "InlineDataVolumeConfig name: a, secret: true, files: {/hush: {}}",
  ]);
  assert.equal(errors.split("\n").length, 3);
  assert.doesNotMatch(errors, /hush/);
});

Deno.test("listConfigErrors() refuses a kubelet image without a version, as only a node does", () => {
  const documents = [mainOf("kubelet: {image: 'kubelet:latest'}")];
  assert.match(listConfigErrors(configOf(documents), "1.14.9").join(), /machine.kubelet.image/);
  assert.equal(errorsOf(documents), "");
});
