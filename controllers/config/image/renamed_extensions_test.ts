// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { findExtensions } from "../../../resources/talos/renamed_extensions.ts";
import { findSchematic, type SchematicQuestion } from "./schematic_change.ts";
import { changeSchematic, schematicParts } from "../../../talos/config/schematic_text.ts";

const [OLD, NEW] = ["siderolabs/i915-ucode", "siderolabs/i915"];

Deno.test("findExtensions() follows a rename only if the requested name is not offered", () => {
  const cases: [requested: string, offered: string[], found: string[]][] = [
    [OLD, [OLD, NEW], [OLD]],
    [OLD, [NEW], [NEW]],
    ["i915-ucode", [NEW], [NEW]],
    [NEW, [OLD], [OLD]],
    [OLD, ["alt-orchestra/i915"], ["alt-orchestra/i915"]],
    ["siderolabs/zfs", ["alt-orchestra/zfs"], ["alt-orchestra/zfs"]],
    ["example/zfs", ["siderolabs/zfs"], []],
    ["siderolabs/zfs", ["example/zfs"], []],
    ["zfs", ["a/zfs", "b/zfs"], ["a/zfs", "b/zfs"]],
  ];
  for (const [requested, offered, found] of cases) {
    deepStrictEqual(findExtensions(requested, offered), found, `${requested} in ${offered}`);
  }
});

/** The extensions of the schematic for a machine that runs the old name. */
async function extensionsAfter(isCurrent: boolean, more: Partial<SchematicQuestion>) {
  const text = changeSchematic("", [], [OLD]);
  const factory = {
    upload: (bytes: Uint8Array) =>
      Promise.resolve(schematicParts(new TextDecoder().decode(bytes)).extensions.join()),
    read: () => Promise.resolve(text),
    names: () => Promise.resolve([NEW]),
  };
  return await findSchematic(factory, {
    version: "1.13.9",
    requested: { extensions: undefined, args: undefined, schematic: undefined },
    known: undefined,
    original: "running",
    running: { id: "running", text, hasVersion: isCurrent, isCurrent },
    joinArgs: [],
    takesArgs: true,
    isNamed: true,
    ...more,
  }, new AbortController().signal);
}

Deno.test("an upgrade takes the new name of an extension, and the name alone causes no reboot", async () => {
  deepStrictEqual(await extensionsAfter(false, { known: "running" }), { id: NEW });
  const requested = { extensions: [NEW], args: undefined, schematic: undefined };
  deepStrictEqual(await extensionsAfter(true, { requested }), { id: "running" });
});
