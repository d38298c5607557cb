// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Workers move between machine sets without a wipe, and commands on a terminal ask before a reboot.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { findResource, findResources } from "../../lib/cosi/typed.ts";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { GitSourceService } from "../../proto/gen/batuta/git_source_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { HealthGateFailure } from "../../resources/config/health_gate_failure.ts";
import { LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { ctl, within } from "../support/server_process.ts";
import { answer } from "../support/answer.ts";
import { CLUSTER, DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

const EXTENSIONS = `metadata:
  type: ExtensionsConfigurations.omni.sidero.dev
  id: gpu
  labels: {omni.sidero.dev/cluster: ${CLUSTER}, omni.sidero.dev/machine-set: ${CLUSTER}-gpu}
spec: {extensions: [siderolabs/iscsi-tools]}
`;

async function start(cleanup: AsyncDisposableStack, workers: number) {
  const site = await startEmptyCluster(cleanup);
  const machines = [await site.add("control-planes")];
  for (let count = 0; count < workers; count++) machines.push(await site.add("workers"));
  await site.settled(() =>
    machines.some(servesApi) && machines.every((each) => each.view().isReady)
  );
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  return {
    ...site,
    machines,
    async run(line: string): Promise<string> {
      const [code, output] = await ctl(site.server, ...line.split(" "));
      strictEqual(code, 0, output);
      return output;
    },
    async file(text: string): Promise<string> {
      await Deno.writeTextFile(`${directory}/input.yaml`, text);
      return `${directory}/input.yaml`;
    },
  };
}

Deno.test("workers move between machine sets without a wipe", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const { server, machines: [, first, second], run, file, settled, setPaused } = await start(
    cleanup,
    2,
  );
  ok(first && second);
  const { state, apiPort } = server;
  const step = async (name: string, body: () => Promise<void>) => ok(await t.step(name, body));
  const untilIn = (set: string, ...ids: string[]) =>
    within(DEADLINE_MS, `the machines are in ${set}`, async () => {
      const all = await findResources(state, ClusterMachineStatus);
      return ids.every((id) =>
        all.some(({ metadata }) => metadata.id === id && metadata.labels[LABEL_MACHINE_SET] === set)
      );
    });

  await step("a move to a new set changes nothing on the machine", async () => {
    const { bootId, config } = first;
    match(
      await run(`machine move ${first.uuid} --to gpu`),
      /new machine set one-gpu, without a wipe/,
    );
    await untilIn("one-gpu", first.uuid);
    await run(`cluster status ${CLUSTER} --wait --timeout 2m`);
    deepStrictEqual([first.bootId, first.config], [bootId, config]);
  });

  await step("a move back heals a machine that its new set has broken", async () => {
    const bad = await file("machine: {kubelet: {extraArgs: {max-podz: '200'}}}");
    await run(`patch create bad --cluster ${CLUSTER} --set gpu -f ${bad}`);
    await within(DEADLINE_MS, "it has the patch", () => has("max-podz")(first));
    await setPaused(true);
    await within(
      DEADLINE_MS,
      "it fails",
      async () => await findResource(state, HealthGateFailure, first.uuid) !== undefined,
    );
    match(await run(`machine move ${first.uuid} --to workers`), /^\s*-.*max-podz/m);
    await setPaused(false);
    await settled(() => !has("max-podz")(first) && first.view().isReady);
    await run(`patch delete bad --cluster ${CLUSTER}`);
  });

  await step("the set's patches and extensions follow, after a question", async () => {
    await run(
      `patch create label --cluster ${CLUSTER} --set gpu -f ${await file(
        "machine: {nodeLabels: {accelerated: x}}",
      )}`,
    );
    await run(`apply -f ${await file(EXTENSIONS)}`);
    const { bootId } = second;
    const plan = await answer(apiPort, `machine move ${second.uuid} --to gpu`, "y");
    match(plan, /\+.*accelerated[^]*\[reboot\] Drains 1 machine[^]*\[y\/N\]/);
    match(plan, /extensions of 1 machine: adds siderolabs\/iscsi-tools/);
    doesNotMatch(plan, /DATA LOSS|installs Talos/);
    await settled(() => has("accelerated")(second) && second.bootId !== bootId);
    await run(`cluster status ${CLUSTER} --wait --timeout 2m`);
    ok(!has("accelerated")(first));
  });

  await step("a declined reboot changes nothing", async () => {
    const more = await file(EXTENSIONS.replace("iscsi-tools", "util-linux-tools"));
    for (
      const line of [
        `apply -f ${more}`,
        `machine reboot ${second.uuid}`,
        `cluster upgrade ${CLUSTER} --retry`,
      ]
    ) {
      match(await answer(apiPort, line, "n"), /\[y\/N\][^]*Canceled/);
    }
    deepStrictEqual((await findResource(state, ExtensionsConfiguration, "gpu"))?.spec.extensions, [
      "siderolabs/iscsi-tools",
    ]);
  });

  await step("an exported template has the move, and renames a set without a wipe", async () => {
    const template = await run(`template export --cluster ${CLUSTER}`);
    match(template, new RegExp(`name: gpu\\nmachines:\\n +- ${second.uuid}`));
    const renamed = await file(
      template.replace("kind: Workers\nmachines", "kind: Workers\nname: plain\nmachines"),
    );
    match(
      await run(`template sync -f ${renamed}`),
      /Moves 1 machine to the new machine set one-plain/,
    );
    await untilIn("one-plain", first.uuid);
    strictEqual(await findResource(state, MachineSet, "one-workers"), undefined);
  });

  await step(
    "a commit moves a worker without a confirmation, and nothing was ever reset",
    async () => {
      const template = await run(`template export --cluster ${CLUSTER}`);
      await using repository = await createRepository();
      await using git = await serveHttps(repository);
      await repository.commit({ "cluster.yaml": template.replace("name: gpu\n", "name: fast\n") });
      const { bootId, config } = second;
      const sources = createClient(GitSourceService, server.channel);
      const settings = { ...git.remote, hostKeys: [], intervalSeconds: 3600 };
      await sources.add({ name: "fleet", settings, credentials: { password: GIT_PASSWORD } });
      const { status } = await sources.sync({ name: "fleet" });
      deepStrictEqual([status?.confirmation, status?.errors], ["", []]);
      await untilIn("one-fast", second.uuid);
      await run(`cluster status ${CLUSTER} --wait --timeout 2m`);
      deepStrictEqual([second.bootId, second.config], [bootId, config]);
      deepStrictEqual([first, second].map(({ calls }) => calls.get("Reset")), [
        undefined,
        undefined,
      ]);
    },
  );
});
