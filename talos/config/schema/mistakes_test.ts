// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match, throws } from "node:assert/strict";
import { formatError } from "../../../lib/base/errors.ts";
import { checkUserPatch } from "../patch/forbidden.ts";
import { parseOperation } from "../operation.ts";
import { applyPatches } from "../patch/patch.ts";
import { validateConfig } from "../validate/validate.ts";

const BASE = "version: v1alpha1\nmachine: {type: worker}\n";

const MISTAKES: readonly (readonly [text: string, message: RegExp])[] = [
  ["apiVersion: v1\nkind: ConfigMap\n", /Kubernetes manifest.*cluster.inlineManifests/],
  ["kind: Cluster\nname: a\ntalos: {version: v1.12.1}\n", /cluster template/],
  ["metadata: {id: a}\nspec: {data: b}\n", /batuta ctl apply/],
  ["install: {wipe: true}\n", /"install" belongs under "machine"/],
  ["Machine: {type: worker}\n", /did you mean "machine"/],
  ["kind: HostnameConfig\nhostname: a\n", /"apiVersion: v1alpha1"/],
  ["apiVersion: v1\nkind: HostnameConfig\nhostname: a\n", /"apiVersion: v1alpha1"/],
  ["op: remove\npath: /machine/env\n", /JSON 6902/],
  ["machine:\n  instal: {wipe: true}\n", /unknown key "instal"; did you mean "install"\?/],
  ["machine: {install: {wipe: true\u00a0}}", /no-break space/],
  ["machine:\n  install: {$$patch: delete}\n", /did you mean "\$patch"\?/],
  ["machine: {token:hush}", /token:…/],
  ['{"machine": {"token hush"}}', /token …/],
  ["machine: {other: {A=hush}}", /other/],
  ["machine: {install: {image: a,hush4}}", /unknown key/],
  ["machine: {token:hush, token:hush}", /already defined/],
  ["apiVersion: v1alpha1\nkind: RegistryAuthConfig\n  password:hush\nname: a", /not registered/],
];

function findingsOf(text: string): string {
  return validateConfig(text, { mode: "cloud" }).flatMap(Object.values).join(" ");
}

for (const [text, message] of MISTAKES) {
  Deno.test(`the mistake in ${JSON.stringify(text)} is reported without secrets`, () => {
    const check = (said: string) => {
      match(said, message);
      doesNotMatch(said, /hush/);
      return true;
    };
    throws(
      () => applyPatches(BASE, [text], { refusesUnknownFields: true }),
      (error) => check(formatError(error)),
    );
    throws(() => checkUserPatch(text), (error) => check(formatError(error)));
    check(findingsOf(text));
  });
}

const WRONG_VALUES: readonly (readonly [text: string, message: RegExp])[] = [
  ["machine:\n  type: worker\n    token:hush", /"worker token:…"/],
  ["apiVersion: v1alpha1\nkind: EnvironmentConfig\nvariables: {A=hush}", /"A=…"/],
  [`${BASE}cluster: {externalCloudProvider: {enabled: true, manifests: [a:hush@b]}}`, /url ".*b"/],
];

for (const [text, message] of WRONG_VALUES) {
  Deno.test(`validateConfig() leaves the secret out of ${JSON.stringify(text)}`, () => {
    match(findingsOf(text), message);
    doesNotMatch(findingsOf(text), /hush/);
  });
}

Deno.test("parseOperation() refuses a mode that does not exist", () => {
  throws(() => parseOperation('{"op": "validate", "mode": "Metal"}'), /mode must be metal/);
});
