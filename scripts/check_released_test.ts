// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { Command } from "commander";
import { findRemoved, formatFacts } from "./check_released.ts";
import { listCommands } from "./released_interface.ts";

function factsOf(child: Command, parent = new Command("ctl")): string[] {
  return listCommands(parent.addCommand(child));
}

const RELEASED = formatFacts(factsOf(new Command("add").option("-f, --file <f>").option("--wait")));

Deno.test("a new option, a moved option and an optional value are compatible", () => {
  const changed = new Command("add").option("--wait [duration]").option("--new");
  const parent = new Command("ctl").option("-f, --file <f>");
  deepStrictEqual(findRemoved(RELEASED, factsOf(changed, parent)), []);
});

Deno.test("a removed command, a removed letter and a newly required value are reported", () => {
  const changed = new Command("add").option("--file <f>").option("--wait <duration>");
  deepStrictEqual(findRemoved(RELEASED, factsOf(changed)), [
    "command ctl add --wait",
    "command ctl add -f=",
  ]);
  deepStrictEqual(findRemoved(RELEASED, factsOf(new Command("create")))[0], "command ctl add");
});

Deno.test("an alias and a command that no help lists are not part of a release", () => {
  const ctl = new Command("ctl").addCommand(new Command("list").alias("ls"))
    .addCommand(new Command("complete"), { hidden: true });
  deepStrictEqual(listCommands(ctl), ["command ctl", "command ctl list"]);
});
