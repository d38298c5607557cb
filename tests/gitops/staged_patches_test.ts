// SPDX-License-Identifier: AGPL-3.0-or-later

// @tier full

// Rolls a commit's patches and a site revision out to two emulated clusters, through the CLI.

import { deepEqual, doesNotMatch, equal, match } from "node:assert/strict";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { startReceiver } from "../../server/services/notifications/testing_receiver.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { startPipeline } from "./site.ts";

Deno.test("patches from git and a site revision reach the canary cluster first", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const receiver = cleanup.use(startReceiver());
  const site = await startPipeline(cleanup, { site: { timeServers: ["ntp.example.org"] } });
  const { state, directory } = site.server;
  const machines = { a: site.plane, b: site.worker };
  const clustersWith = (text: string): string[] =>
    Object.entries(machines).flatMap(([name, { config }]) => config?.includes(text) ? name : []);
  const repository = cleanup.use(await createRepository());
  const { remote } = cleanup.use(await serveHttps(repository));
  const commit = (patches: string) =>
    repository.commit(Object.fromEntries(
      Object.entries(machines).map(([name, { uuid }]) => [
        `${name}.yaml`,
        `kind: Cluster\nname: ${name}\ntalos: {version: v${TALOS_VERSION}}\n` +
        `kubernetes: {version: v1.34.1}\npatches: [${patches}]\n` +
        `---\nkind: ControlPlane\nmachines: [${uuid}]\n`,
      ]),
    ));
  const ctl = async (expected: number, args: string, input?: string): Promise<string> => {
    const { code, out, errors } = await site.ctl(args, input);
    equal(code, expected, out + errors);
    return out + errors;
  };
  await commit("");
  await Deno.writeTextFile(`${directory}/git-ca.pem`, remote.ca);
  await ctl(0, `notification create ops --type webhook --url ${receiver.url} --delay 1s`);
  const created = await ctl(
    0,
    `source create fleet ${remote.url} --account ci --git-ca ${directory}/git-ca.pem --password-file - ` +
      "--exclude charts --upgrades staged-all --canary b --soak 0s --approval after-canary --wait",
    GIT_PASSWORD,
  );
  for (const id of "ab") {
    match(created, new RegExp(`cluster ${id} has no rollout in progress`));
    await putResource(state, ClusterMaintenance, { id, spec: { controlPlaneWatch: "0s" } });
  }
  deepEqual(clustersWith("ntp.example.org"), ["a", "b"]);

  await t.step("a commit waits for an approval after its canary, and notifies", async () => {
    await commit("{name: pods, inline: {machine: {kubelet: {extraArgs: {max-pods: '200'}}}}}");
    const stopped = await ctl(1, "source sync fleet --wait");
    const [, name] = /"(\S+)" of git source "fleet" needs you: .*approval/.exec(stopped) ?? [];
    deepEqual(clustersWith("max-pods"), ["b"], stopped);
    await site.until(
      "the notification arrives",
      () => receiver.accepted.some(({ body }) => body.includes("needs an approval")),
    );
    await ctl(0, `rollout approve fleet/${name} --wait`);
    deepEqual(clustersWith("max-pods"), ["a", "b"]);
    await ctl(0, "source sync fleet --wait");
    deepEqual(peekResource(state, GitSourceStatus, "fleet")?.spec.drift, []);
  });

  await t.step("site apply changes the canary, and its revert restores it", async () => {
    const options = "--canary b --soak 0s --approval after-canary --name ntp --yes --wait";
    match(await ctl(1, `site apply a b --revision none ${options}`), /needs an approval/);
    deepEqual(clustersWith("ntp.example.org"), ["a"]);
    await ctl(0, "rollout undo fleet/ntp --yes --wait");
    deepEqual(clustersWith("ntp.example.org"), ["a", "b"]);
    const output = await ctl(0, "site apply a b --revision none --soak 0s --yes --wait");
    doesNotMatch(output, /no rollout to wait for/);
    deepEqual(clustersWith("ntp.example.org"), []);
  });
});
