// SPDX-License-Identifier: AGPL-3.0-or-later

import {
  deepStrictEqual,
  doesNotMatch,
  match,
  rejects,
  strictEqual,
  throws,
} from "node:assert/strict";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { withoutSecretsInErrors } from "../secret_errors.ts";
import type { TalosTarget } from "../target.ts";
import { parseDocuments } from "./documents.ts";
import { withNetworkOf } from "./network_only.ts";
import { applyPatches } from "./patch/patch.ts";
import { redactConfig } from "./redact.ts";
import { enableReferences, insertSecrets } from "./secret_values.ts";

const BASE = "version: v1alpha1\nmachine: {type: worker}\n";
const PATCH = `machine:
  env: {A: $(secret:a), B: "<$(secret:a)$(secret:b)> $(secret:unlisted)"}
  kubelet: {extraConfig: {list: [$(secret:b)]}}
  network: {searchDomains: [$(secret:a)]}
---
{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: vpn, environment: [KEY=$(secret:a)]}`;

function configWith(a: string, b: string, version = 1, patch = PATCH): string {
  const literal = "machine: {env: {LITERAL: $(secret:a)}}";
  const patched = applyPatches(BASE, [enableReferences(patch, ["a", "b"]), literal]);
  return insertSecrets(
    patched,
    new Map([["a", { value: a, version }], ["b", { value: b, version }]]),
  );
}

Deno.test("insertSecrets() inserts a value unchanged or refuses it, and redaction does not depend on it", () => {
  const random = seededRandom(SEED);
  const parts = [
    "\n",
    "\r\n",
    " ",
    "#",
    ": ",
    "'",
    '"',
    "\\",
    "$&",
    "é",
    "😀",
    "12",
    "null",
    "---",
    "$(secret:@b)",
  ];
  const pick = () => parts[Math.floor(random() * parts.length)];
  const valueOf = () => Array.from({ length: 1 + Math.floor(random() * 5) }, pick).join("");
  const redacted = redactConfig(configWith("x", "y"));
  match(redacted, /B: <\$\(secret:a@1\)\$\(secret:b@1\)> \$\(secret:unlisted\)/);
  for (let round = 0; round < 100; round++) {
    const [a, b] = [valueOf(), valueOf()];
    if ([a, b].some((value) => /^\n* /.test(value) && value.includes("\n"))) {
      throws(() => configWith(a, b), /begins with a space/);
      continue;
    }
    const config = configWith(a, b);
    const [main, service] = JSON.parse(JSON.stringify(parseDocuments(config)));
    const { env, kubelet } = main.value.machine;
    deepStrictEqual([env, kubelet.extraConfig.list, service.value.environment], [
      { A: a, B: `<${a}${b}> $(secret:unlisted)`, LITERAL: "$(secret:a)" },
      [b],
      [`KEY=${a}`],
    ]);
    strictEqual(redactConfig(config), redacted);
  }
});

Deno.test("insertSecrets() refuses a reference in a key or in a document's name", () => {
  const named = "{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: $(secret:a)}";
  for (const patch of ["machine: {env: {$(secret:a): b}}", named]) {
    throws(() => configWith("x", "y", 1, patch), /secret "a".*not of a key/);
  }
});

Deno.test("a configuration for try mode hides the values of both versions", () => {
  const tried = withNetworkOf(
    configWith("zq9wk4-old", "zq9wk4"),
    configWith("zq9wk4-newer", "zq9wk4", 2),
  );
  match(tried, /zq9wk4-old[^]*zq9wk4-newer|zq9wk4-newer[^]*zq9wk4-old/);
  doesNotMatch(redactConfig(tried), /zq9wk4|-old|-newer/);
});

Deno.test("a machine's refusal does not quote a secret", async () => {
  const refusal = 'invalid "zq9wk4\\"a" and zq9wk4-b\ndiff: - zq9wk4-previous';
  const refuse = () => Promise.reject(new CodedError("invalidArgument", refusal));
  const talos = withoutSecretsInErrors<Parameters<typeof withoutSecretsInErrors>[0]>({
    tryConfiguration: refuse,
    applyConfiguration: refuse,
  });
  const config = new TextEncoder().encode(configWith('zq9wk4"a', "zq9wk4-b"));
  for (const call of [talos.tryConfiguration, talos.applyConfiguration]) {
    await rejects(call({} as TalosTarget, config), (error: CodedError) => {
      doesNotMatch(formatError(error), /zq9wk4/);
      return error.code === "invalidArgument" && error.message.startsWith("invalid ");
    });
  }
});
