// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { columnsOf } from "../../../resources/text/columns.ts";
import { findType, holdsSecrets, MASK, maskedText } from "./known_types.ts";

function cellsOf(name: string, spec: object): string[] {
  const type = findType(name);
  ok(type && holdsSecrets(type));
  const metadata = { ...newMetadata(type, "a"), labels: { [LABEL_CLUSTER]: "one" } };
  return columnsOf({ type: type.type, ...type.display })
    .map((column) => maskedText(column, spec, metadata));
}

Deno.test("a list hides every value of a spec that can hold secrets, and no label", () => {
  const currentcmdline = "siderolink.api=https://example.org?jointoken=s3cr3t";
  deepStrictEqual(cellsOf("KernelArgsStatuses", { currentcmdline }), ["", "", "", MASK]);
  deepStrictEqual(cellsOf("ConfigPatches", { data: "s3cr3t" }), ["one", ""]);
});
