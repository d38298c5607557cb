// SPDX-License-Identifier: AGPL-3.0-or-later

// Keeps the state of controllers in spec fields.

import { deepStrictEqual } from "node:assert/strict";
import { CATALOGUE } from "../resources/catalogue.ts";
import { listIgnoredKeys } from "../resources/ignored_keys.ts";
import { isAddedField } from "../resources/yaml_spec.ts";
import { declaredKeys } from "./docs/annotations.ts";
import { listFiles, readFiles } from "./tree.ts";

/** Do not extend this list: add a field to the spec. */
const INTERNAL = [
  // On resources that clients or providers write, which could drop a field.
  "abandoned cluster-lock-guard cluster-locked-by-apply ended-power-off may-drain may-leave",
  "replaces restore-from scaled-down status-before-wipe taken-by wipe-consent",
  // Read by released clients.
  "backup-request image-sources not-ready-code origin site-revision talos-version",
  "was-ready",
  // On Links and the FeaturesConfig.
  "force-valid-node-unique-token joined-at node-token-reset revoked-key unpinned-image-sources",
].flatMap((line) => line.split(" "));

Deno.test("no internal annotation is added", () => {
  const names = declaredKeys().filter(({ kind, audience }) =>
    kind === "annotation" && audience === "internal"
  )
    .map(({ key }) => key.split("/")[1]);
  deepStrictEqual(names.toSorted(), INTERNAL.toSorted());
});

Deno.test("controllers and the server use only declared annotations", () => {
  const declared = new Set(declaredKeys().map(({ key }) => key));
  const files = listFiles().filter((file) =>
    /^(?:access|controllers|resources|server)\/(?!migrations).*\.ts$/.test(file) &&
    !/_test\.|\/testing/.test(file)
  );
  const undeclared = [...readFiles(files)].flatMap(([file, text]) =>
    [...text.matchAll(/(?<!(?:LABEL_\w+|_PREFIX) =\s+)"(batuta\.altlinux\.org\/[\w-]+)"/g)]
      .filter(([, key = ""]) => !declared.has(key)).map(([key]) => `${file}: ${key}`)
  );
  deepStrictEqual(undeclared, []);
});

Deno.test("no type that clients write has a field that omnictl would drop", () => {
  const unsafe = CATALOGUE.filter(({ access, schema }) =>
    typeof access === "object" && schema.fields.some(isAddedField)
  );
  deepStrictEqual(unsafe.map(({ type }) => type), []);
});

Deno.test("a user's annotation is accepted on exactly the resources that the reference names", () => {
  for (const { key, audience, description } of declaredKeys()) {
    if (audience !== "setting" || !key.startsWith("batuta.altlinux.org/")) continue;
    const accepted = CATALOGUE
      .filter(({ type }) =>
        listIgnoredKeys({ type, labels: {}, annotations: { [key]: "" } }).length === 0
      )
      .map(({ type }) => type.replace(/(?:(?<=ch|ss)e)?s\..*/, ""));
    const named = description.replace(/^On |:.*/gs, "").match(/[A-Z]\w+/g);
    deepStrictEqual(accepted.toSorted(), named?.toSorted(), `${key} in resources/ignored_keys.ts`);
  }
});
