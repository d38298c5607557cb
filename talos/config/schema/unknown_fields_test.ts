// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, doesNotMatch, equal, match, notEqual, ok, throws } from "node:assert/strict";
import { applyConvertedPatches } from "../convert/convert.ts";
import { changedSettings, needsCanaryReboot } from "../effects/settings.ts";
import { withNetworkOf } from "../network_only.ts";
import { sanitizeUserPatch } from "../patch/forbidden.ts";
import { applyPatches, parsePatchFile } from "../patch/patch.ts";
import { patchProblems } from "../patch/problems.ts";
import { redactConfig, secretsOfConfig } from "../redact.ts";
import { hideSecretsOf, insertSecrets } from "../secret_values.ts";
import { validateConfig } from "../validate/validate.ts";
import { SCHEMA_VERSION } from "./schema.ts";

const BASE = "version: v1alpha1\nmachine: {type: worker, token: abcdef.0123456789abcdef}\n";
const NEWER = "1.14.99";

/** The field in a section, below an inert field, in a list item, in a map item and in documents. */
function patchesWith(value: string): string[] {
  return [
    `machine: {future: ${value}}`,
    `machine: {logging: {future: ${value}}}`,
    `machine: {network: {interfaces: [{interface: eth0, future: ${value}}]}}`,
    `machine: {registries: {mirrors: {a.example: {future: ${value}}}}}`,
    `{apiVersion: v1alpha1, kind: KubeNodeConfig, future: ${value}}`,
    `{apiVersion: v1alpha1, kind: VolumeConfig, name: STATE, encryption: {future: ${value}}}`,
  ];
}

Deno.test("only a Talos newer than the field tables takes an unknown field", () => {
  for (const text of patchesWith("1")) {
    const severityOn = (talosVersion: string) =>
      validateConfig(applyPatches(BASE, [text]), { mode: "cloud", talosVersion })
        .find(({ message }) => message.includes('unknown key "future"'))?.severity;
    deepEqual([patchProblems(text, NEWER), severityOn(NEWER)], [[], "warning"], text);
    for (const version of [SCHEMA_VERSION, "1.13.99", "11.0"]) {
      match(patchProblems(text, version)[0]?.message ?? "", /unknown key "future"/);
      equal(severityOn(version), "error");
    }
    throws(() => parsePatchFile(text), /unknown keys/);
    throws(() => sanitizeUserPatch(text), /unknown keys/);
  }
});

Deno.test("a key that no Talos could add is refused on a newer one too", () => {
  const texts = [
    "machine: {token:hush}",
    "machine: {install: {image: a,hush4}}",
    "machine: {install: {$$patch: delete}}",
    "machine: {constructor: a}",
    "{kind: v1alpha1, machine: {token: a}}",
    "{apiVersion: v1alpha1, kind: KubeNodeConfig, name: a}",
  ];
  for (const text of texts) {
    const message = patchProblems(text, NEWER)[0]?.message ?? "";
    match(message, /unknown key/, text);
    doesNotMatch(message, /hush/);
  }
});

Deno.test("an unknown field keeps the text of its value, and is replaced or deleted as a whole", () => {
  for (const value of ["0o600", "1.10", '"007"', "false", "0", '""', "[]", "{}"]) {
    for (const text of patchesWith(value)) {
      const config = applyConvertedPatches(BASE, [text, "machine: {env: {a: b}}"]);
      ok(config.includes(`future: ${value}\n`), config);
    }
  }
  const after = (value: string) =>
    applyPatches(BASE, ["machine: {future: {a: 1}}", `machine: {future: ${value}}`]);
  match(after("{b: 2}"), /future:\n +b: 2\n/);
  doesNotMatch(after("{$patch: delete}"), /future/);
  throws(() => after("{a: {$patch: delete}}"), /whole field again/);
});

Deno.test("a conversion does not drop an unknown field", () => {
  const base = `${BASE}---\n{apiVersion: v1alpha1, kind: DiscoveryServiceConfig, name: default}`;
  throws(
    () => applyConvertedPatches(base, ["cluster: {discovery: {enabled: true, future: 1}}"]),
    /Cannot convert the unknown field cluster.discovery.future/,
  );
});

Deno.test("no value of an unknown field is shown, and a change of one gets every test", () => {
  for (const text of patchesWith("{word: hush}")) {
    const one = applyPatches(BASE, [text]);
    const other = one.replace("hush", "quiet");
    doesNotMatch(redactConfig(one), /hush/);
    notEqual(redactConfig(one), redactConfig(other));
    equal(hideSecretsOf(one, "word: hush"), "word: REDACTED");
    ok(secretsOfConfig(one).includes("hush"));
    const change = changedSettings(redactConfig(one), redactConfig(other))
      .find(({ id }) => id.endsWith(".future"));
    ok(change?.effect.isTried && change.effect.isRebootUnknown, text);
    ok(needsCanaryReboot(change, NEWER));
    const tried = withNetworkOf(one, other);
    match(tried, /quiet/);
    equal(withNetworkOf(tried, other), tried);
    const secrets = new Map([["s", { value: "hush", version: 1 }]]);
    const inserted = insertSecrets(one.replace("hush", "$(secret:@s)"), secrets);
    match(inserted, /word: hush/);
    doesNotMatch(redactConfig(inserted), /hush/);
  }
});
