// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs commands on files that are not committed. @module */

import { dirname, join } from "node:path";
import type { PlanSummary } from "../../../cli/ctl/plan/summary.ts";
import type { CtlResult } from "../cli/ctl.ts";
import type { Fixture } from "../world/fixture.ts";

/** The texts of files by their paths. */
export type Files = Readonly<Record<string, string>>;

/** Runs a command in which `DIR` stands for a folder with these files. */
export async function runOn(fixture: Fixture, line: string, files: Files): Promise<CtlResult> {
  using cleanup = new DisposableStack();
  const root = Deno.makeTempDirSync();
  cleanup.defer(() => Deno.removeSync(root, { recursive: true }));
  Deno.mkdirSync(join(root, ".git"));
  for (const [path, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(join(root, path)), { recursive: true });
    Deno.writeTextFileSync(join(root, path), text);
  }
  return await fixture.run(line.split(" ").map((word) => word.replace("DIR", root)));
}

/** The plan of these files for the source `fleet`. */
export async function planOf(fixture: Fixture, files: Files): Promise<PlanSummary> {
  return JSON.parse((await runOn(fixture, "source plan fleet --dir DIR -o json", files)).output);
}
