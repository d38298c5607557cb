// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, throws } from "node:assert/strict";
import { Command } from "@commander-js/extra-typings";
import { addSettingOptions, withSettingOptions } from "./setting_options.ts";

function set(before: Record<string, string>, ...words: string[]): Record<string, string> {
  const command = addSettingOptions(new Command()).exitOverride();
  return withSettingOptions(before, command.parse(words, { from: "user" }).opts());
}

Deno.test('"none" removes the health checks but is a drain mode, and "default" removes any setting', () => {
  const before = {
    "batuta.altlinux.org/health-checks": "longhorn",
    "batuta.altlinux.org/auto-revert": "1m",
  };
  deepStrictEqual(
    set(before, "--health-checks", " None", "--drain", "none", "--auto-revert", "Default"),
    {
      "batuta.altlinux.org/drain": "none",
    },
  );
});

Deno.test("a value keeps its letter case only where that has a meaning", () => {
  deepStrictEqual(
    set({}, "--drain", " Strict ", "--kernel-args", "console=ttyS0", "--drain-timeout", "2M"),
    {
      "batuta.altlinux.org/drain": "strict",
      "batuta.altlinux.org/drain-timeout": "2m",
      "batuta.altlinux.org/kernel-args": "console=ttyS0",
    },
  );
});

Deno.test('"none" and "off" are not stored as a kernel argument or an image', () => {
  for (const name of ["kernel-args", "probe-image", "overlay", "auto-revert"]) {
    for (const word of ["none", "Off"]) {
      deepStrictEqual(set({ [`batuta.altlinux.org/${name}`]: "old" }, `--${name}`, word), {});
    }
  }
});

Deno.test('a switch takes "on" and "off"', () => {
  deepStrictEqual(
    ["on", "OFF"].flatMap((word) => Object.values(set({}, "--default-backups", word))),
    ["true", "false"],
  );
});

Deno.test("an empty value does not remove a setting that people read from a file", () => {
  for (const name of ["hooks", "health-checks", "overlay"]) {
    const before = { [`batuta.altlinux.org/${name}`]: "old" };
    for (const empty of ["", " \r\n"]) throws(() => set(before, `--${name}`, empty), /is empty/);
    deepStrictEqual(set(before, `--${name}`, "default"), {});
  }
  deepStrictEqual(Object.values(set({}, "--exempt-workloads", "")), [""]);
});
