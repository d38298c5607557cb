// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import { MachineLabel } from "../../../resources/machine/machine.ts";
import { createPrinter } from "./output.ts";

const LONG = "x".repeat(100);

/** The cells after the version, in a table whose only other column has this name. */
function lastCells(name: string, isTerminal: boolean): string[] | undefined {
  const options = { watch: false, bold: false, single: false, isTerminal, hostnameOf: () => "web" };
  const resource = new RawResource(newMetadata(MachineLabel, "id"), new Uint8Array(), "{}");
  const printer = createPrinter("table", [{ name, text: () => LONG }], options);
  return printer.print([{ resource }], true).split("\n")[1]?.split(/ +/).slice(4);
}

Deno.test("the hostname column neither moves nor truncates a column that a script reads", () => {
  deepStrictEqual(lastCells("image", false), [LONG, "web"]);
  deepStrictEqual(lastCells("error", false), [LONG]);
  deepStrictEqual(lastCells("error", true), ["web", LONG]);
});
