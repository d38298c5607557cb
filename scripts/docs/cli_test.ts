// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { Command } from "commander";
import { renderChapter } from "./cli.ts";

Deno.test("renderChapter() describes a common option once, and another meaning at its command", () => {
  const root = new Command("batuta").command("tool");
  for (const name of ["a", "b", "c", "d"]) {
    root.command(name).option("--force", "skip the checks").option("--yes", "do not ask")
      .requiredOption("--file <f>", "a file");
  }
  root.command("e").argument("<disk>").option("--force", "erase the disk");
  const text = renderChapter(root).join("\n");
  const [, common = "", first = "", , , , last = ""] = text.split("### ");
  strictEqual(text.match(/Skip the checks/g)?.length, 1);
  match(common, /^Common tool options\n.*`--force` \| Skip the checks/s);
  match(first, /`--file <f>` \| Required\..*\(#common-tool-options\): `--force`, `--yes`\./s);
  match(last, /batuta tool e \[options\] <disk>.*`--force` \| Erase the disk/s);
  doesNotMatch(last, /Common options/);
});
