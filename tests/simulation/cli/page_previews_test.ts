// SPDX-License-Identifier: AGPL-3.0-or-later

// A preview of the web interface has every effect, risk and refusal that `ctl --dry-run` prints.
// Accounts and policies need authentication, and are in tests/access/page_previews_test.ts.

import { deepStrictEqual, ok } from "node:assert/strict";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import { creation } from "../../../ui/core/preview/steps.ts";
import { Disks } from "../world/disks.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { IN_CLUSTER } from "../world/user.ts";
import { confirm, previewOf, readRows } from "./page.ts";
import { assertSamePreview } from "../../support/same_preview.ts";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { ctlCommand } from "../../../cli/ctl/command.ts";
import { STAGES } from "./page_later_operations.ts";
import { type Comparison, OPERATIONS, type Rows, SUBNET } from "./page_operations.ts";

/** The commands with `--dry-run` that no table has, by the reason. */
const NOT_COMPARED = {
  "the page lacks them": [
    ...["defragment", "release", "adopt", "readopt", "export", "move"].map((verb) =>
      `cluster ${verb}`
    ),
    ...["set", "move", "install", "upgrade", "revoke", "reset-token"].map((verb) =>
      `machine ${verb}`
    ),
    ...["cordon", "uncordon", "power-cycle", "set"].map((verb) => `provider ${verb}`),
    ...["template delete", "backup restore", "site apply", "address update-images"],
  ],
  "the page plans the same writes as in other rows": ["apply", "edit", "template sync"],
  "the simulated server lacks their services": [
    ...["cluster manifests", "machine restart-service", "source sync"],
  ],
};

function listDryRuns({ commands }: CommandUnknownOpts): string[] {
  return commands.flatMap((command) => [
    ...command.options.some(({ long }) => long === "--dry-run") ? [command.name()] : [],
    ...listDryRuns(command).map((name) => `${command.name()} ${name}`),
  ]);
}

async function prepare(fixture: Fixture): Promise<void> {
  const names = ["ceph", "debian", "newer", "far-newer"];
  for (const [at, name] of names.entries()) fixture.machine(`spare-${at + 1}`).hostname = name;
  fixture.machine("ceph").disks = new Disks("ceph", ["Ceph", "nothing"]);
  fixture.machine("debian").disks = new Disks("debian", ["Debian"]);
  for (const [name, version] of [["newer", "1.14.1"], ["far-newer", "1.15.0"]] as const) {
    Object.assign(fixture.machine(name), { version, disks: new Disks(name, ["nothing"]) });
  }
  await fixture.ctl("cluster set one --deletion-protection off");
  const content = { labels: IN_CLUSTER, spec: { data: 'machine: {sysctls: {a: "1"}}' } };
  await confirm(
    fixture,
    await previewOf(fixture, {
      plan: () => ({ steps: [creation(ConfigPatch, "tuning", content)] }),
    }),
  );
  await fixture.wait(10);
  await fixture.ctl("machine drain worker-3");
}

Deno.test("the page previews what the CLI's dry run prints", async (t) => {
  await using fixture = await startFixture({ spares: 4 });
  await prepare(fixture);
  const rows = await readRows(fixture);
  const row: Rows = (name) => {
    const found = rows.find((each) => each.name === name);
    ok(found, name);
    return found;
  };
  using cleanup = new DisposableStack();
  const file = cleanup.adopt(Deno.makeTempFileSync(), Deno.removeSync);
  Deno.writeTextFileSync(file, SUBNET);
  const compared: string[] = [];
  const compare = ([line, plan, expected]: Comparison) =>
    t.step(line, async () => {
      compared.push(`${line} `);
      const args = [...line.replace("FILE", file).split(" "), "--dry-run"];
      const { outcome, output } = await fixture.runQuietly(args);
      const preview = await previewOf(fixture, { plan: (api) => plan(api, row) });
      const named = (text: string): string =>
        withHostNames(text, (id) => rows.find((each) => each.id === id)?.name)
          .replace(/node-(\d)/g, (_, number) => fixture.world.machines[number - 1]?.hostname ?? "");
      const printed = named(output.replace(/"batuta ctl machine [^"]+"/g, ""));
      const names = rows.map(({ name }) => name);
      assertSamePreview(preview, { line, printed, hasFailed: outcome === "failed" }, expected, {
        names,
        named,
      });
    });
  for (const comparison of OPERATIONS) await compare(comparison);
  for (const stage of STAGES) {
    for (const comparison of await stage(fixture)) await compare(comparison);
  }
  const others = listDryRuns(ctlCommand(undefined)).filter((name) =>
    !compared.some((line) => line.startsWith(`${name} `))
  );
  deepStrictEqual(others.sort(), Object.values(NOT_COMPARED).flat().sort());
});
