// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Runs the examples of the page on `batuta apply`, and the steps of its workflow. @module */

import assert from "node:assert/strict";
import { join } from "node:path";
import { parse } from "yaml";
import { paceAt } from "../../lab/machine_core.ts";
import { startStandaloneCluster } from "../../lab/standalone.ts";
import { ofWorkers, startApplySite } from "../apply/fixture.ts";
import { hasProgram } from "../support/lab_server.ts";
import { readExample, readExampleFile } from "../support/manual_pages.ts";
import { openShell } from "../support/manual_shell.ts";
import { followExample } from "./follow_page.ts";

const PAGE = "docs/start/apply.md";

Deno.test("the page's commands print what it shows", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = cleanup.use(await startApplySite());
  const shell = await openShell("", cleanup, { TALOSCONFIG: site.talosconfig });
  await Deno.symlink(site.rendered, join(shell.home, "clusterconfig"));
  const sysctl = "machine: {sysctls: {vm.max_map_count: '262144'}}";
  site.render(sysctl);
  await followExample(shell, PAGE, "--yes");
  site.assertConverged();

  site.render(sysctl, ofWorkers("machine: {kubelet: {extraArgs: {max-podz: '200'}}}"));
  await followExample(shell, PAGE, "UnknownFlag", { ending: "failure" });

  site.render(sysctl);
  Deno.writeTextFileSync(join(shell.home, "settings.yaml"), readExample(PAGE, "# settings.yaml"));
  await shell.run(PAGE, readExample(PAGE, "--settings"));
  site.assertConverged();
});

Deno.test("the workflow rolls a merged patch out (needs talosctl)", {
  ignore: !hasProgram("talosctl", "help"),
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const shell = await openShell("", cleanup, { RUNNER_TEMP: ".", RETRY: "" });
  const read = (path: string): string => Deno.readTextFileSync(join(shell.home, path));
  const steps: { name?: string; run: string }[] =
    parse(readExampleFile("apply-talos.yaml")).jobs.apply.steps;
  const scriptOf = (wanted: string) => steps.find(({ name }) => name === wanted)?.run ?? "false";
  const render = async (address: string, team: string): Promise<void> => {
    const patch = `machine: {install: {disk: /dev/vda}, nodeLabels: {team: ${team}}}`;
    Deno.writeTextFileSync(join(shell.home, "talos/patch.yaml"), patch);
    const script = scriptOf("Render").replaceAll("192.0.2.1", address);
    await shell.run("Render", `TALOS_SECRETS=$(cat first.yaml)\n${script}`);
  };
  await shell.run("secrets", "mkdir talos; talosctl gen secrets -o first.yaml");
  const { machines, addresses: [first = ""] } = cleanup.use(
    await startStandaloneCluster({
      workers: 1,
      pace: paceAt(100),
      schematic: false,
      async configure({ index, address, machineType }) {
        if (index === 0) await render(address, "a");
        return read(`rendered/${machineType}.yaml`);
      },
    }),
  );

  await render(first, "b");
  assert.match(await shell.run("Apply", scriptOf("Apply")), /^All 2 nodes run their files/m);
  const files = [read("rendered/controlplane.yaml"), read("rendered/worker.yaml")];
  assert.ok(
    machines.every(({ config }, at) => config === files[at] && config?.includes("team: b")),
  );
});
