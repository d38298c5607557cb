// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, doesNotMatch, equal, match, notEqual, ok, throws } from "node:assert/strict";
import { changesNetwork } from "../effects/settings.ts";
import { patchProblems } from "../patch/problems.ts";
import { applyPatches, parsePatchFile } from "../patch/patch.ts";
import { redactConfig, secretsOfConfig } from "../redact.ts";
import { hideSecretsOf, insertSecrets } from "../secret_values.ts";
import { validateConfig } from "../validate/validate.ts";
import { documentTypes, MAIN_KIND, SCHEMA_VERSION } from "./schema.ts";

const BASE = "version: v1alpha1\nmachine: {type: worker, token: abcdef.0123456789abcdef}\n";

function future(fields: string, name = "a"): string {
  return `apiVersion: v1alpha1\nkind: FutureConfig\nname: ${name}\n${fields}\n`;
}

Deno.test("every known kind has the form by which an unknown one is recognized", () => {
  deepEqual([...documentTypes().keys()].filter((kind) => !kind.endsWith("Config")), [MAIN_KIND]);
});

Deno.test("an unknown document keeps the text of its values, and is replaced as a whole", () => {
  const fields = 'mode: 0o600\nrelease: 1.10\ntext: "007"\nbig: 18446744073709551615\nnone: null';
  const first = applyPatches(BASE, [future(fields)]);
  ok(first.endsWith(future(fields)), first);
  ok(applyPatches(first, ["debug: true"]).endsWith(future(fields)));
  const later = applyPatches(first, [future("other: 1", "b"), future("empty: []")]);
  ok(later.endsWith(`${future("empty: []")}---\n${future("other: 1", "b")}`), later);
  doesNotMatch(applyPatches(first, [future("$patch: delete")]), /Future/);
  throws(() => applyPatches(first, [future("mode: {$patch: delete}")]), /whole document again/);
});

Deno.test("only a Talos newer than the field tables takes an unknown document", () => {
  const text = future("a: 1");
  const errorsOn = (talosVersion: string) =>
    validateConfig(text, { mode: "metal", talosVersion }).filter((f) => f.severity === "error");
  for (const version of ["1.14.99", "v1.99.0-alpha.1"]) {
    deepEqual([...patchProblems(text, version), ...errorsOn(version)], []);
  }
  for (const version of [SCHEMA_VERSION, "1.14.9", "1.13.99", "11.0"]) {
    match(patchProblems(text, version)[0]?.message ?? "", /not registered/);
    match(errorsOn(version)[0]?.message ?? "", /not registered/);
  }
  throws(() => parsePatchFile(text), /not registered/);
  for (const other of ["apiVersion: v1\nkind: FutureConfig", future("password:hush: 1")]) {
    match(patchProblems(other, "1.14.99")[0]?.message ?? "", /not registered/);
  }
});

Deno.test("no value of an unknown document is shown, but a change of one is noticed", () => {
  const configOf = (word: string) =>
    applyPatches(BASE, [future(`list: [{${word}-key: ${word}-value}]\npin: 123456\non: true`)]);
  const [one, other] = [configOf("hush"), configOf("quiet")];
  doesNotMatch(redactConfig(one), /hush|123456/);
  notEqual(redactConfig(one), redactConfig(other));
  notEqual(redactConfig(one), redactConfig(one.replace("abcdef.", "ghijkl.")));
  ok(changesNetwork(redactConfig(one), redactConfig(other)));
  equal(hideSecretsOf(one, "a: hush-value, 123456, true"), "a: REDACTED, REDACTED, true");
  ok(secretsOfConfig(one).includes("hush-value"));
  const secrets = new Map([["s", { value: "hush", version: 1 }]]);
  const inserted = insertSecrets(applyPatches(BASE, [future("word: $(secret:@s)")]), secrets);
  match(inserted, /word: hush/);
  doesNotMatch(redactConfig(inserted), /hush/);
});
