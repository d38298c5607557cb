// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, rejects, strictEqual } from "node:assert/strict";
import { Archive } from "../services/support/archive.ts";
import { redactDocuments, redactText } from "./redaction.ts";
import { unzip } from "../services/support/testing.ts";

Deno.test("redactDocuments() hides every value of a Talos document of an unknown kind", () => {
  const shown = redactDocuments("{apiVersion: v1alpha1, kind: FutureConfig, name: a, word: hush}");
  match(shown, /name: a/);
  doesNotMatch(shown, /hush/);
});

Deno.test("redactDocuments() keeps the structure of a patch and removes its secrets", () => {
  const text = redactDocuments(`# hush
machine:
  env: { ANYTHING: hush }
  files: [{ path: /var/a, content: hush }]
  registries: { config: { r: { auth: { username: hush, password: 7777 } } } }
cluster:
  inlineManifests: [{ name: cni, contents: hush }]
  extraManifestHeaders: { X-Any: hush }
---
environment: [A=hush]
---
[{ op: add, path: /a, value: hush }]
---
{ hush
`);
  doesNotMatch(text, /hush|7777/);
  match(text, /path: \/var\/a.*name: cni.*op: add.*Left out/s);
});

Deno.test("redactText() finds secrets in logs, and leaves JSON readable", () => {
  for (
    const line of [
      "pull https://me:hush@registry.example.org/a",
      "Authorization: Bearer hush-hush",
      '{"password":"hush and hush"}',
      "--token=hush TS_AUTHKEY=hush",
      "-----BEGIN EC PRIVATE KEY-----\nhush\n-----END EC PRIVATE KEY-----",
      "bare hush-known-secret",
    ]
  ) {
    doesNotMatch(redactText(line, ["hush-known-secret"]), /hush/);
    doesNotMatch(JSON.parse(redactText(JSON.stringify(line), ["hush-known-secret"])), /hush/);
  }
  strictEqual(redactText("cannot read token: no such file", []), "cannot read token: no such file");
});

Deno.test("an archive prevents path traversal and stays below its size limit", async () => {
  const archive = new Archive();
  await archive.add(["..", "../a"], "text", 200);
  await rejects(archive.add(["b"], "text", 200), /full/);
  deepStrictEqual(await unzip(await archive.finish()), {
    "%2E./%2E.%2Fa": new TextEncoder().encode("text"),
  });
});

Deno.test("redactDocuments() leaves out a document whose aliases expand too far", () => {
  const text = `a: &a ${"x".repeat(100 << 10)}\nb: [${"*a,".repeat(90)}]`;
  match(redactDocuments(text).slice(0, 100), /^# Left out/);
});
