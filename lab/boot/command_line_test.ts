// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { readMachineConfig } from "../machine_config.ts";
import { createCore } from "../machine_options.ts";
import { createBoot } from "./boot.ts";
import { bootEntryOf, type InstallerCaller } from "./command_line.ts";
import { withinKernelLimit } from "./kernel_args.ts";

const JOIN = "siderolink.api=https://batuta.example:8090";

function argsAfter(minor: number, caller: InstallerCaller, machine?: string, isUefi = false) {
  const core = createCore({ kernelArgs: `${JOIN} talos.config.inline=a quiet`, isUefi });
  const boot = createBoot(core, new AbortController().signal);
  if (machine) boot.config = readMachineConfig(`version: v1alpha1\nmachine: ${machine}\n`);
  const image = { version: `v1.${minor}.0`, schematic: "", schematicText: "", kernelArgs: "uki" };
  return bootEntryOf(boot, "installer", image, caller).kernelArgs;
}

Deno.test("the installer builds GRUB's command line, unless it may use that of the UKI", () => {
  const extra = "{install: {extraKernelArgs: [nosmt]}}";
  deepStrictEqual([
    argsAfter(11, "sequence", extra),
    argsAfter(9, "sequence", extra, true),
    argsAfter(13, "lifecycleUpgrade", extra),
    argsAfter(11, "sequence"),
    argsAfter(13, "sequence", "{type: worker}"),
  ], [`nosmt ${JOIN}`, `nosmt ${JOIN}`, JOIN, JOIN, JOIN]);
  deepStrictEqual([
    argsAfter(10, "sequence", extra, true),
    argsAfter(12, "sequence"),
    argsAfter(12, "sequence", "{install: {grubUseUKICmdline: true}}"),
    argsAfter(14, "lifecycleUpgrade", "{type: worker}"),
    argsAfter(14, "lifecycleInstall", extra),
  ], Array(5).fill("uki"));
});

Deno.test("the kernel gets no argument beyond its limit", () => {
  const first = `a=${"x".repeat(1_100)}`;
  strictEqual(withinKernelLimit(`${first} b=${"x".repeat(776)} c`), first);
  strictEqual(withinKernelLimit(`${first} c`), `${first} c`);
});
