// SPDX-License-Identifier: AGPL-3.0-or-later

// Commands that wait exit with 0 only when the change that they follow has really happened.

import { equal, match } from "node:assert/strict";
import { findResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import {
  CLUSTER,
  DEADLINE_MS,
  isReady,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { ctl, startServerProcess, TALOS_VERSION, within } from "../support/server_process.ts";

const NEXT = "1.12.12";
const labels = { [LABEL_CLUSTER]: CLUSTER };

Deno.test("commands that wait report what happened", async (test) => {
  const versions = { [TALOS_VERSION]: ["1.34.1"], [NEXT]: ["1.34.1"] };
  await using server = await startServerProcess({ versions });
  await using machine = startTestMachine(server);
  const { state } = server;
  const expect = async (code: number, line: string, output: RegExp): Promise<void> => {
    const [actual, text] = await ctl(server, ...line.split(" "));
    match(text, output);
    equal(actual, code, text);
  };
  const until = (what: string, holds: () => Promise<unknown>) =>
    within(DEADLINE_MS, what, async () => Boolean(await holds()));
  const member = () => findResource(state, ClusterMachineStatus, machine.uuid);
  const completes = () => expect(0, "cluster status --timeout 3m", /running, ready/);
  await untilInventoried(state, machine.uuid);

  await test.step("a creation is followed across a restart of the server", async () => {
    const line = `cluster create ${CLUSTER} --control-planes 1 --talos ${TALOS_VERSION}`;
    const creating = expect(0, line, /is ready; to use it/);
    await until("the machine is configured", async () => (await member())?.spec.configUpToDate);
    await server.end("SIGKILL");
    await server.start();
    await creating;
    await putResource(state, ClusterMaintenance, {
      id: CLUSTER,
      spec: { controlPlaneWatch: "0s" },
    });
  });

  await test.step("a patch that stops the API server is never ready", async () => {
    await using cleanup = new AsyncDisposableStack();
    const template = cleanup.adopt(await Deno.makeTempFile({ suffix: ".yaml" }), Deno.remove);
    await expect(0, `template export ${CLUSTER} --force -f ${template}`, /^/);
    const data = "cluster: {apiServer: {extraArgs: {log-flush-frequency: no-such-value}}}";
    await putResource(state, ConfigPatch, { id: "bad", labels, spec: { data } });
    await until(
      "the patch is applied",
      async () =>
        machine.disk.config?.includes("no-such-value") && (await member())?.spec.configUpToDate,
    );
    equal(await isReady(state), false);
    await expect(
      1,
      "cluster status --timeout 1s",
      /not ready after 1s: .*(?:health gate|keeps exiting)/,
    );
    await expect(
      1,
      `template sync -f ${template} --wait --timeout 1s`,
      /not rolled out: .*(?:health gate|keeps exiting)/,
    );
    await removeResource(state, ConfigPatch, "bad");
    await completes();
    equal(machine.disk.config?.includes("no-such-value"), false);
  });

  await test.step("a manifest group that the cluster refuses is not success", async () => {
    const data = "{apiVersion: example.com/v1, kind: Unknown, metadata: {name: x}}";
    await putResource(state, KubernetesManifestGroup, { id: "g", labels, spec: { mode: 1, data } });
    await expect(1, "cluster status --timeout 2s", /not ready after 2s: manifest group g/);
    await removeResource(state, KubernetesManifestGroup, "g");
    await completes();
  });

  await test.step("an upgrade that someone aborts fails", async () => {
    await expect(0, `rollout pause ${CLUSTER}`, /Paused/);
    const upgrading = expect(1, `cluster upgrade ${CLUSTER} --talos ${NEXT}`, /was aborted/);
    await until(
      "the upgrade has started",
      async () => (await findResource(state, Cluster, CLUSTER))?.spec.talosVersion === NEXT,
    );
    await expect(0, `rollout undo ${CLUSTER}/talos`, /The undo has started/);
    await upgrading;
  });
});
