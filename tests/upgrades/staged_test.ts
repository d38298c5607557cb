// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Tests a staged upgrade across two minor versions on emulated machines, through the CLI.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { findResource, findResources } from "../../lib/cosi/typed.ts";
import { createWorld } from "../../lab/world.ts";
import { EtcdBackup } from "../../resources/backup/etcd_backups.ts";
import { KubernetesHealthCheck } from "../../resources/kubernetes/health_check.ts";
import { KubernetesUpgradeManifestStatus } from "../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { DEADLINE_MS, startTestMachine } from "../support/emulated_cluster.ts";
import { createResource, ctl, within } from "../support/server_process.ts";
import { countReady, createLabeledCluster, startFleetServer } from "../support/staged_fleet.ts";
import { PACE } from "../support/talos_site.ts";

const JOB = "kind: Job\nspec: {template: {spec: {containers: [{name: a, image: a}]}}}";

Deno.test("a cluster crosses two minor versions, and waits for its health check", async () => {
  await using server = await startFleetServer();
  const { state } = server;
  const world = createWorld();
  await using machine = startTestMachine(server, world, { pace: PACE });
  await createLabeledCluster(state, "stage", "staging", [machine.uuid]);
  await within(DEADLINE_MS, "the cluster is ready", async () => await countReady(state) === 1);
  const check = { job: JOB, interval: { seconds: 5n } };
  await createResource(state, KubernetesHealthCheck, "app", check, { [LABEL_CLUSTER]: "stage" });
  const [stage] = world.clusters().values();
  ok(stage);
  const until = async (pattern: RegExp) => {
    let text = "";
    await within(2 * DEADLINE_MS, String(pattern), async () => {
      text = (await findResource(state, StagedUpgrade, "upgrade-1"))?.spec.message ?? "";
      doesNotMatch(text, /^stopped by/);
      return pattern.test(text);
    }).catch((cause) => Promise.reject(new Error(`The status is "${text}"`, { cause })));
  };
  const kubelets = () => stage.nodes.list().map(({ spec }) => spec.kubeletVersion);
  // Only the check between the Talos and the Kubernetes upgrades finds the failure.
  let hasFailed = false;
  stage.nodes.subscribe(() => {
    if (hasFailed || machine.view().version !== "v1.14.0") return;
    hasFailed = true;
    stage.pods.jobs.failure = "the app is down";
  });

  const options = "--selector env --talos v1.14.0 --kubernetes 1.36.0 --waves env=staging";
  const [code, plan] = await ctl(server, "fleet", "upgrade", ...options.split(" "));
  strictEqual(code, 0, plan);
  deepStrictEqual(/^1 \(canary\) +stage +\S+ +\S+ +(.*)$/m.exec(plan)?.[1]?.split(" → "), [
    ...["etcd backup", "Talos 1.13.9", "Talos 1.14.0"],
    ...["health checks", "Kubernetes 1.35.0", "kube-proxy"],
    ...["health checks", "Kubernetes 1.36.0", "kube-proxy", "health checks"],
  ]);
  await until(/^waiting for stage: health checks: "app" fails: the app is down/);
  deepStrictEqual(kubelets(), ["v1.34.1"]);
  stage.pods.jobs.failure = undefined;
  await until(/^1 of 1 cluster upgraded$/);

  const [, status] = await ctl(server, "fleet", "status", "--wait");
  match(status, /^Phase: +completed$[^]* stage +upgraded +10\/10/m);
  deepStrictEqual([machine.view().version, ...kubelets()], ["v1.14.0", "v1.36.0"]);
  strictEqual((await findResources(state, EtcdBackup)).length, 1);
  await within(
    DEADLINE_MS,
    "kube-proxy is up to date",
    async () =>
      (await findResources(state, KubernetesUpgradeManifestStatus)).filter(({ spec }) =>
        spec.comparedAt && spec.outOfSync === 0 &&
        !spec.lastFatalError
      ).length === 1,
  );
});
