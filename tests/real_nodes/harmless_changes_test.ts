// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2
// @parts 2

import { deepStrictEqual, notStrictEqual, ok, strictEqual } from "node:assert/strict";
import { findResources } from "../../lib/cosi/typed.ts";
import { ClusterProbeStatus } from "../../resources/config/config_verification.ts";
import { applyObjects, IN_NAMESPACE } from "../support/applications/deployment.ts";
import { NAMESPACE, ORPHAN_CONFIG } from "../support/applications/manifests.ts";
import { replicatedOf } from "../support/applications/requests.ts";
import { canRunRealNodes } from "../support/lab_server.ts";
import { startBusyWorkloads } from "./busy_workloads.ts";
import { CONTROL_PLANE, type RealCluster, startRealCluster, WORKERS } from "./cluster.ts";
import {
  type Command,
  createPatch,
  nextVersion,
  type Patch,
  runCommand,
  SCOPES,
} from "./commands.ts";
import { HARMLESS_PATCHES } from "./harmless_patches.ts";
import { BAD_DEPLOYMENT, DATABASE_OUTAGE, expectNothingUndone } from "./incidents.ts";
import { type Boot, readBoot, trackConfigs } from "./machines.ts";
import { report, requireRequests, runSteps, type Step } from "./steps.ts";

/** One command finishes the change, with nothing untested. */
async function expectNoLoss(cluster: RealCluster, command: Command): Promise<void> {
  const data = await ask(cluster, "store");
  cluster.applications.requests.collect();
  const { hasSucceeded, output, timing } = await runCommand(cluster, command);
  ok(hasSucceeded, output);
  await cluster.applications.untilWhole();
  const requests = report(cluster, `rolled out in ${timing}`);
  requireRequests(requests);
  deepStrictEqual(replicatedOf(requests).filter(({ failed }) => failed > 0), []);
  deepStrictEqual(await findResources(cluster.state, ClusterProbeStatus), []);
  strictEqual(await ask(cluster, "store"), data);
}

/** A change without a reboot also keeps the emptyDir, the leader and the Job, and cordons no node. */
async function expectNoDisruption(cluster: RealCluster, command: Command): Promise<void> {
  const { kubectl } = cluster;
  const read = async () => ({
    cache: await ask(cluster, "cache"),
    leader: await ask(cluster, "leader"),
    job: await kubectl(["get", IN_NAMESPACE, "pods", "-l=app=job", "-o=name"]),
    cordons: await kubectl([
      "get",
      "events",
      "--field-selector=reason=NodeNotSchedulable",
      "-o=name",
    ]),
  });
  const before = await read();
  await expectNoLoss(cluster, command);
  deepStrictEqual(await read(), before);
}

/** The first word of an application's answer names the pod that leads, or that has created its data. */
function ask({ kubectl, eventually }: RealCluster, application: string): Promise<string> {
  const path = `/api/v1/namespaces/${NAMESPACE}/services/${application}:80/proxy/`;
  return eventually(
    `${application} answers`,
    async () => (await kubectl(["get", "--raw", path])).replace(/ .*/, ""),
  );
}

function readBoots(cluster: RealCluster): Promise<Boot[]> {
  return Promise.all([CONTROL_PLANE, ...WORKERS].map(({ address }) => readBoot(cluster, address)));
}

function patchStep(patch: Patch): Step {
  return {
    name: patch.name,
    async run(cluster) {
      await using changed = await trackConfigs(cluster);
      await expectNoDisruption(cluster, createPatch(patch));
      strictEqual(changed.count(), SCOPES[patch.scope ?? "workers"].machines);
    },
  };
}

function upgradeStep(part: "talos" | "kubernetes", expect: typeof expectNoLoss): Step {
  return {
    name: `upgrade-${part}`,
    async run(cluster) {
      const version = await nextVersion(part);
      await expect(cluster, { args: ["cluster", "upgrade", "lab", `--${part}=${version}`] });
      for (const boot of await readBoots(cluster)) strictEqual(boot[part], version);
    },
  };
}

/** Two workers may be down at once. */
const PARALLEL_REBOOT: Step = {
  name: "parallel-reboot",
  async run(cluster) {
    const set = JSON.parse(await cluster.ctl(["get", "machineset", "lab-workers", "-o", "json"]));
    set.spec.updatestrategyconfig = { rolling: { maxparallelism: 2 } };
    await cluster.ctl(["apply", "-f", "-"], JSON.stringify(set));
    const before = await readBoots(cluster);
    await expectNoLoss(cluster, { args: ["cluster", "reboot", "lab", "--yes"] });
    for (const [at, { id }] of (await readBoots(cluster)).entries()) {
      notStrictEqual(id, before[at]?.id);
    }
  },
};

function withIncident({ name, run }: Step, at: number): Step {
  return {
    name,
    async run(cluster, undo) {
      await run(cluster, undo);
      await expectNothingUndone(cluster, at % 2 === 0 ? BAD_DEPLOYMENT : DATABASE_OUTAGE);
    },
  };
}

Deno.test({
  name:
    "a harmless change takes one command, loses no request, and outlasts an unrelated outage (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    const cluster = await startRealCluster(cleanup);
    const set = (option: string): Promise<string> =>
      cluster.ctl(["cluster", "set", "lab", "--yes", option]);
    await set(`--health-checks={name: web, service: "${NAMESPACE}/web:80"}`);
    const workloads = cleanup.use(await startBusyWorkloads(cluster));

    // A workload that cannot start again holds a rollout unless it is exempt, and survives no reboot.
    await cluster.kubectl(["delete", IN_NAMESPACE, "configmap/orphan"]);
    await set(`--exempt-workloads=${NAMESPACE}/orphan`);
    const inPlace = [
      ...HARMLESS_PATCHES.map(patchStep),
      upgradeStep("kubernetes", expectNoDisruption),
    ];
    await runSteps(t, cluster, inPlace.map(withIncident));

    await applyObjects(cluster.kubectl, ORPHAN_CONFIG);
    await set("--exempt-workloads=default");
    await runSteps(
      t,
      cluster,
      [upgradeStep("talos", expectNoLoss), PARALLEL_REBOOT].map(withIncident),
    );

    const { updates, jobs, crashes } = await workloads.count();
    console.log(`meanwhile: ${updates} updates, ${jobs} Jobs, ${crashes} crashes`);
    ok(Math.min(updates, jobs, crashes) > 1, "the workloads were not busy");
  },
});
