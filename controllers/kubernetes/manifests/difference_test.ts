// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match } from "node:assert/strict";
import { differenceOf, withoutSecretValues } from "./difference.ts";

const ref = { group: "", version: "v1", kind: "ConfigMap", namespace: "default", name: "agent" };

function shown(before: string, after: string): string {
  const objects = { before: { data: { a: before } }, after: { data: { a: after } } };
  const error = `invalid value ${JSON.stringify(after)}`;
  const outcome = withoutSecretValues({ ref, change: "applied", ...objects, error }, [
    'zq9wk4 "new"',
  ]);
  return `${differenceOf(outcome)}${JSON.stringify(outcome)}`;
}

Deno.test("the diff of an object with a secret shows neither its value nor a forgotten one", () => {
  const hidden = shown("zq9wk4-forgotten", 'key=zq9wk4 "new"');
  doesNotMatch(hidden, /zq9wk4/);
  match(hidden, /^\+\+\+ b\/v1.ConfigMap\/default\/agent$[^]*^\+content: .*contains a secret/m);
  match(shown("old", "new"), /^- +a: old\n\+ +a: new$/m);
});
