// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual, throws } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { parse } from "yaml";
import { chooseKubeconfig, type Kubeconfig, mergeKubeconfig, readKubeconfig } from "./file.ts";

const ADDED: Kubeconfig = {
  clusters: [{ name: "a", cluster: { server: "https://batuta.test:8095" } }],
  users: [{ name: "a", user: { token: "t" } }],
  contexts: [{ name: "a", context: { cluster: "a", user: "a" } }],
  "current-context": "a",
};

const OTHER = `# Mine.
apiVersion: v1
clusters:
- name: "no"
  cluster: {server: "https://other.test"}
users:
- name: a
  user: {password: stale}
contexts:
- name: a
  context: {cluster: a, user: a, namespace: shop}
`;

function merged(content: string | Uint8Array, force = false, added = ADDED): string {
  const path = Deno.makeTempFileSync();
  try {
    Deno.writeFileSync(path, Buffer.from(content));
    mergeKubeconfig(readKubeconfig(path), added, force);
    return Deno.readTextFileSync(path);
  } finally {
    Deno.removeSync(path);
  }
}

Deno.test("mergeKubeconfig() keeps other entries and the namespace, in every encoding and format", () => {
  const forms = [
    OTHER,
    `\ufeff${OTHER.replaceAll("\n", "\r\n")}`,
    Buffer.from(`\ufeff${OTHER}`, "utf16le"),
    JSON.stringify(parse(OTHER), null, "\t"),
    `---\n${OTHER}`,
  ];
  for (const form of forms) {
    const text = merged(form);
    deepStrictEqual(parse(text, { version: "1.1" }), {
      ...ADDED,
      apiVersion: "v1",
      clusters: [{ name: "no", cluster: { server: "https://other.test" } }, ...ADDED.clusters],
      contexts: [{ name: "a", context: { cluster: "a", user: "a", namespace: "shop" } }],
    });
    strictEqual(merged(text), text);
  }
  match(merged(OTHER), /^# Mine\./);
});

Deno.test("mergeKubeconfig() fills a file without entries", () => {
  for (
    const text of ["", "# None.\n", "apiVersion: v1\nkind: Config\nclusters: null\nusers: []\n"]
  ) {
    deepStrictEqual(parse(merged(text)), { apiVersion: "v1", kind: "Config", ...ADDED });
  }
});

Deno.test("mergeKubeconfig() rejects invalid or conflicting files without quoting their content", () => {
  throws(
    () => merged("users:\n- token: 'hunter2\n"),
    ({ message }) => /line \d/.test(message) && !/hunter/.test(message),
  );
  throws(() => merged("kind: Pod"), /not a kubeconfig/);
  throws(() => merged("users: 1"), /"users" is not a list/);
  const taken = OTHER.replace('"no"', "a");
  throws(() => merged(taken), /is at other.test; replace it with --force/);
  deepStrictEqual(parse(merged(taken, true)).clusters, ADDED.clusters);
});

Deno.test("mergeKubeconfig() takes localhost and 127.0.0.1 for the same host", () => {
  const at = (host: string): Kubeconfig => ({
    ...ADDED,
    clusters: [{ name: "a", cluster: { server: `https://${host}:8095` } }],
  });
  const replaced = (before: string, after: string) =>
    parse(merged(merged("", false, at(before)), false, at(after))).clusters;
  deepStrictEqual(replaced("127.0.0.1", "localhost"), at("localhost").clusters);
  deepStrictEqual(replaced("localhost", "127.0.0.1"), at("127.0.0.1").clusters);
  throws(() => replaced("localhost", "localhost.test"), /is at localhost;/);
});

Deno.test("chooseKubeconfig() takes the first file of a list that exists, else the last", () => {
  const here = import.meta.filename;
  strictEqual(chooseKubeconfig(`:${here}.none:${here}:${here}.last`), here);
  strictEqual(chooseKubeconfig(`${here}.none:${here}.last:`), `${here}.last`);
});
