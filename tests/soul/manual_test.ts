// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual } from "node:assert";
import { join } from "node:path";
import { readFolders } from "../../cli/soul/folders.ts";
import { ROOT } from "../../scripts/tree.ts";
import type { Shape } from "../../soulstack/destiny/document/shape.ts";
import { FIELD } from "../../soulstack/destiny/input/field.ts";
import { lint } from "../../soulstack/destiny/lint/lint.ts";
import { FILES, STATE_CHANGES, TASK, TRANSFORMS } from "../../soulstack/destiny/source/shapes.ts";

function keysOf({ keys = {}, items }: Shape): string[] {
  return [
    ...Object.keys(keys),
    ...Object.values(keys).flatMap(keysOf),
    ...items ? keysOf(items) : [],
  ];
}

Deno.test("S72: the manual of Soul Stack explains its names and every key of the language", () => {
  const guide = Deno.readTextFileSync(join(ROOT, "docs/soul-stack/README.md"));
  const names = [
    "Keeper",
    "SoulSeed",
    "Archon",
    "Reaper",
    "Soul",
    "Destiny",
    "Soulprint",
    "Essence",
    "Coven",
    "Incarnation",
    "Service",
  ];
  deepStrictEqual(names.filter((name) => !guide.includes(`\n| ${name} `)), []);
  const reference = Deno.readTextFileSync(join(ROOT, "docs/soul-stack/language.md"));
  const keys = [{ FIELD, TASK }, FILES, STATE_CHANGES, TRANSFORMS].flatMap(Object.values).flatMap(
    keysOf,
  );
  deepStrictEqual(keys.filter((key) => !reference.includes(`\`${key}\``)), []);
});

Deno.test("the example service has no finding", () => {
  const { findings, services, destinies } = lint(
    readFolders([join(ROOT, "docs/examples/hello")], []),
  );
  deepStrictEqual([findings, services.size, destinies.size], [[], 1, 1]);
});

Deno.test("the examples of real services have no finding", () => {
  const folders = ["base-host", "nginx", "postgresql", "patch", "haproxy", "batuta-server"].map((
    name,
  ) => join(ROOT, "docs/examples", name));
  const { findings, services } = lint(readFolders(folders, []));
  deepStrictEqual([findings, services.size], [[], 6]);
});
