// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Plans and `batuta check` on emulated machines whose Talos is later than all known versions.

import { doesNotMatch, equal, match } from "node:assert/strict";
import { formatCheckReport } from "../../cli/check/print.ts";
import { exitCodeOfReport } from "../../cli/check/report.ts";
import { reportOnCluster } from "../../cli/check/run.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { startStandaloneCluster } from "../../lab/standalone.ts";
import { LAST_KNOWN_MINOR } from "../../resources/talos/minors.ts";
import { CLUSTER, createCluster } from "../support/emulated_cluster.ts";
import { startPipeline } from "./site.ts";

const TALOS = `1.${LAST_KNOWN_MINOR + 1}.0`;
const KUBERNETES = "1.36.2";
const SYSCTL = "machine: {sysctls: {vm.swappiness: '1'}}";
const BAD_VALUE = "{apiVersion: v1alpha1, kind: KubeletConfig, config: {maxPods: many}}";

Deno.test("check passes a healthy cluster on an unknown Talos, but no change to it", async () => {
  await using cleanup = new AsyncDisposableStack();
  const cluster = cleanup.use(
    await startStandaloneCluster({
      controlPlanes: 1,
      workers: 1,
      talosVersion: `v${TALOS}`,
      kubernetesVersion: KUBERNETES,
      pace: paceAt(100),
    }),
  );
  const file = (text: string): string => {
    const path = cleanup.adopt(Deno.makeTempFileSync(), (each) => Deno.removeSync(each));
    Deno.writeTextFileSync(path, text);
    return path;
  };
  const talosconfig = file(cluster.talosconfig);
  const cases: [patches: string[], exitCode: number, RegExp][] = [
    [[], 0, /not checked .*disk keys and settings: this Batuta knows Talos up to/],
    [[SYSCTL], 3, /not checked .*effects, reboots and risks of the change of machine.sysctls/],
    [[BAD_VALUE], 3, /not checked for Talos \S+; on 1.\d+, KubeletConfig.config.maxPods/],
  ];
  for (const [patches, exitCode, line] of cases) {
    const options = { talosconfig, patch: patches.map(file), answerMs: 60_000 };
    const report = await reportOnCluster(options, Date.now());
    const text = formatCheckReport(report);
    equal(exitCodeOfReport(report), exitCode, text);
    match(text, line);
    doesNotMatch(text, /Talos accepts/);
  }
});

Deno.test("a plan on an unknown Talos says what it has not checked", async () => {
  await using cleanup = new AsyncDisposableStack();
  const talosVersions = [{ version: TALOS, kubernetes: ["1.34.1"] }];
  const site = await startPipeline(cleanup, { talosVersions }, { talosVersion: `v${TALOS}` });
  await createCluster(site.admin.state, [site.plane.uuid], [site.worker.uuid], undefined, TALOS);
  await site.settle();
  const plan = async (patch: string): Promise<string> => {
    const command = `patch create a --cluster ${CLUSTER} --file - --dry-run`;
    const { out, errors } = await site.ctl(command, patch);
    return out + errors;
  };
  const harmless = await plan(SYSCTL);
  match(harmless, /Not checked for Talos \S+ the validation, effects, reboots and risks/);
  doesNotMatch(harmless, /no reboot|without a reboot/i);
  match(await plan(BAD_VALUE), /risk \S+: not checked for Talos \S+; on 1.\d+, /);
  match(await plan("machine: {nodeLabels: {'a b': c}}"), /on 1.\d+, .*a b/s);
});
