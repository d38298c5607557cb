// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual, throws } from "node:assert/strict";
import { decodeKeyName, formatObjectName, objectKey, parseManifests } from "./manifests.ts";

const MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n";

Deno.test("parseManifests() takes what kubectl takes", () => {
  const list = {
    kind: "List",
    items: [{ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a" } }],
  };
  for (
    const text of [
      `\ufeff${MAP.replaceAll("\n", "\r\n")}`,
      `---\n# empty\n---\n${MAP}---\n`,
      JSON.stringify(list, null, "\t"),
    ]
  ) {
    deepStrictEqual(parseManifests(text).map(formatObjectName), ["ConfigMap/a"]);
  }
});

Deno.test("parseManifests() names every bad document by its line", () => {
  throws(
    () => parseManifests([MAP, MAP, MAP.replace("name: a", "name: ../b"), "text"].join("---\n")),
    /line 5 repeats ConfigMap\/a; .*line 9 needs a metadata.name.*line 13 is not a mapping/,
  );
});

Deno.test("parseManifests() reads the booleans of YAML 1.1, as kubectl does", () => {
  const [manifest] = parseManifests(`${MAP}list: [yes, No, ON, off, y, N, "no", !!str on, yEs]`);
  deepStrictEqual(
    manifest?.object.list,
    [true, false, true, false, true, false, "no", "on", "yEs"],
  );
});

Deno.test("parseManifests() accepts any path segment as the name of an RBAC object", () => {
  const binding = (name: string) =>
    JSON.stringify({
      apiVersion: "rbac.authorization.k8s.io/v1",
      kind: "ClusterRoleBinding",
      metadata: { name },
    });
  for (const name of ["view-ann@example.org", "oidc:Zoë (admin)", "#a", "a__b", "a_:b", "a.x40."]) {
    const [manifest] = parseManifests(binding(name));
    const [, key = ""] = /^_(.*)_rbac\./.exec(manifest ? objectKey(manifest) : "") ?? [];
    match(key, /^[\w.-]+$/, "must be valid in a ConfigMap key");
    strictEqual(decodeKeyName(key), name);
  }
  for (const name of ["a/b", "a%b", ".", ".."]) {
    throws(() => parseManifests(binding(name)), /needs a metadata.name/);
  }
});

Deno.test("parseManifests() keeps those words as strings where Kubernetes accepts only strings", () => {
  const read = (text: string) => JSON.parse(JSON.stringify(parseManifests(text)[0]?.object));
  const metadata = { name: "y", namespace: "no", labels: { a: "on" } };
  const head = "metadata: {name: y, namespace: no, labels: {a: on}}";
  deepStrictEqual(
    read(`{apiVersion: v1, kind: ConfigMap, ${head}, data: {a: off, b: true}, immutable: yes}`),
    { apiVersion: "v1", kind: "ConfigMap", metadata, data: { a: "off", b: true }, immutable: true },
  );
  const spec = "spec: {containers: [{args: [y], env: [{name: N, value: yes}], tty: on}]}";
  deepStrictEqual(
    read(`{kind: List, items: [{apiVersion: v1, kind: Pod, ${head}, ${spec}}]}`).spec,
    { containers: [{ args: ["y"], env: [{ name: "N", value: "yes" }], tty: true }] },
  );
  const custom = read(`{apiVersion: example.org/v1, kind: A, ${head}, spec: {value: no}}`);
  deepStrictEqual([custom.metadata, custom.spec], [metadata, { value: false }]);
});
