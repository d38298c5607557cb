// SPDX-License-Identifier: AGPL-3.0-or-later

import { throws } from "node:assert/strict";
import { rejectPlaceholders } from "./placeholders.ts";

const document = (fields: string) => `apiVersion: v1alpha1\nkind: ${fields}\n`;
const volume = (text: string) =>
  document(`UserVolumeConfig\nencryption: {keys: [{static: {passphrase: '${text}'}}]}`);
const service = (text: string) => document(`ExtensionServiceConfig\nenvironment: ['${text}']`);

Deno.test("rejectPlaceholders() names the secret field that has a placeholder", () => {
  const cases = [
    [volume("${DISK}"), /passphrase at line 3/],
    [volume("a-${disk:-b}"), /passphrase/],
    [volume("{{ .Passphrase }}"), /passphrase/],
    [service("TS_AUTHKEY=${KEY}"), /environment\.0/],
    ["machine: {registries: {config: {a.org: {auth: {password: '${A}'}}}}}", /auth\.password/],
  ] as const;
  for (const [patch, message] of cases) throws(() => rejectPlaceholders(patch), { message });
});

Deno.test("rejectPlaceholders() accepts references, odd passwords and scripts", () => {
  for (const text of ["$(secret:disk)", "a$b{c}", "${", "{{"]) rejectPlaceholders(volume(text));
  rejectPlaceholders(service("PROMPT=${USER}"));
  rejectPlaceholders("machine: {files: [{content: 'echo ${PASSWORD}'}]}");
});
