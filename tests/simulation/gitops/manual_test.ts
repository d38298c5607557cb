// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Follows the manual's page on git sources, with its files and commands, and checks its output. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import { findUnprinted } from "../../support/manual_output.ts";
import { readExample, readPage, splitCommands } from "../../support/manual_pages.ts";
import { startWithSpares, VERSIONS } from "../lifecycle/new_clusters.ts";
import { NEXT } from "../rollouts/operations.ts";
import type { Fixture } from "../world/fixture.ts";

const FILE = "docs/clusters/git.md";
const [PROD, STAGING] = ["clusters/prod.yaml", "clusters/staging.yaml"];
const NAMES = ["staging-1", "prod-1", "prod-2", "spare"];
const UUID = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;

/** Runs the shell block that has this line, and compares its output with the block after it. */
async function follow(fixture: Fixture, line: RegExp, outcome = "succeeded"): Promise<string> {
  const { blocks } = readPage(FILE);
  const at = blocks.findIndex(({ language, text }) => language === "sh" && line.test(text));
  // The simulated server has no accounts, and its repository needs no password.
  const script = blocks[at]?.text.replace(/--(?:account|password-file) \S+/g, "") ?? "";
  const [words = []] = splitCommands(script);
  const result = await fixture.run(words.slice(2));
  strictEqual(result.outcome, outcome, result.output);
  const passage = findUnprinted(blocks[at + 1]?.text ?? "", result.output);
  ok(passage === undefined, `${FILE} shows "${passage}", but the output is:\n${result.output}`);
  return result.output;
}

Deno.test("the page on git leads from an empty repository to an upgrade and a repair", async () => {
  await using fixture = await startWithSpares(NAMES.length, (fixture) => {
    for (const [at, name] of NAMES.entries()) fixture.machine(`spare-${at + 1}`).hostname = name;
  });
  const { world, site, losses } = fixture;
  losses.judgesDrains = false;
  const ids = NAMES.map((name) => fixture.machine(name).id).values();
  const files = Object.fromEntries([STAGING, PROD].map((path) => [
    path,
    readExample(FILE, `# ${path}`).replace(UUID, () => ids.next().value ?? ""),
  ]));
  const push = (edit: (text: string) => string = (text) => text): void => {
    for (const [path, text] of Object.entries(files)) files[path] = edit(text);
    world.head = commitOf(files);
  };
  push();
  await follow(fixture, /source create/);

  push((text) => text.replace(VERSIONS.talos, NEXT.talos));
  // A plan with changes exits with 1.
  await follow(fixture, /source plan/, "failed");
  await follow(fixture, /source sync fleet --wait/);
  const upgraded = site.calls.all.filter(({ action }) => action === "reboot");
  deepStrictEqual(upgraded.map(({ machine }) => machine.hostname), NAMES.slice(0, 3));

  const [dead, spare] = [fixture.machine("prod-2"), fixture.machine("spare")];
  fixture.kill("prod-2");
  await fixture.wait(20);
  ok((await follow(fixture, /ctl explain prod/)).includes(`replace ${dead.id} with ${spare.id}`));
  push((text) => text.replace(dead.id, spare.id));
  const held = await follow(fixture, /source sync fleet\n/, "failed");
  losses.erasable.add(dead.id);
  await fixture.ctl(/^ {2}batuta ctl (rollout approve \S+)$/m.exec(held)?.[1] ?? "");
  await fixture.ctl(readExample(FILE, "machine release").replace("batuta ctl ", "").trim());
  await fixture.ctl("cluster status prod --wait");
  ok(spare.isReady);
  match(await fixture.ctl("source plan fleet"), /^No changes/);

  await fixture.ctl("cluster set staging --deletion-protection off");
  world.head = commitOf({ [PROD]: files[PROD] ?? "" });
  await fixture.refused("source sync fleet");
  await follow(fixture, /source status/);
  push((text) => text.includes("name: prod") ? text.replace("talos", "tallos") : text);
  await follow(fixture, /source sync fleet #/, "failed");
});
