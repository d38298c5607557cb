// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Applies cluster templates of every kind to one cluster, with the unmodified omnictl.

import { deepStrictEqual, match, notDeepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineSetStatus } from "../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CONTROL_PLANE_ROLE, LABEL_MEM, LABEL_WORKER_ROLE } from "../../resources/labels.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import { createResource, listResources, TALOS_VERSION, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { EtcdBackup } from "../../resources/backup/etcd_backups.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";

const NAME = "everyday";

const CLUSTER = `kind: Cluster
name: ${NAME}
talos: {version: v${TALOS_VERSION}}
kubernetes:
  version: v1.34.1
patches:
  - name: alone
    inline: {cluster: {discovery: {enabled: false}}}
`;

const EXTRAS = `  manifests:
    - name: shop
      mode: full
      inline:
        - {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
  healthchecks:
    - name: probe
      job:
        apiVersion: batch/v1
        kind: Job
        spec: {template: {spec: {restartPolicy: Never, containers: [{name: probe, image: probe}]}}}
systemExtensions: [siderolabs/iscsi-tools]
`;

const FEATURES = `features:
  enableWorkloadProxy: true
  backupConfiguration: {interval: 1h}
`;

const named = (ids: readonly string[]): string => `machines: [${ids.join(", ")}]`;
const ofClass = (size: number | string): string => `machineClass: {name: any, size: ${size}}`;

async function startWorkspace() {
  await using cleanup = new AsyncDisposableStack();
  const home = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  await buildGo("omnictl", `${home}/omnictl`);
  const { server, world, machines } = await startSite(cleanup, 5, {
    settings: {
      risks: { deletionProtection: false },
      etcdBackup: { folder: `${home}/backups` },
      workloadProxy: { domain: "apps.localhost", bindAddress: `127.0.0.1:${freeTcpPort()}` },
    },
  });
  for (const { uuid } of machines) await untilInventoried(server.state, uuid);
  await createResource(server.state, MachineClass, "any", {
    matchLabels: [`${LABEL_MEM} >= 1GiB`],
  });
  const run = async (args: string, expected = 0): Promise<string> => {
    const { code, stdout, stderr } = await new Deno.Command(`${home}/omnictl`, {
      args: ["cluster", ...args.split(" ")],
      cwd: home,
      env: {
        OMNI_ENDPOINT: `http://127.0.0.1:${server.apiPort}`,
        OMNICONFIG: `${home}/config`,
        HOME: home,
      },
      signal: AbortSignal.timeout(DEADLINE_MS + 10_000),
    }).output();
    const [out = "", errors = ""] = [stdout, stderr].map((bytes) =>
      new TextDecoder().decode(bytes)
    );
    const waits = code === expected ? [] : await listResources(server.state, ControllerWait);
    strictEqual(
      code,
      expected,
      [args, errors, out.slice(-2000), ...new Set(waits.map(({ spec }) => spec.reason))].join("\n"),
    );
    return expected === 0 ? out : errors;
  };
  const running = cleanup.move();
  return {
    home,
    state: server.state,
    world,
    machines,
    run,
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

type Site = Awaited<ReturnType<typeof startWorkspace>>;

/** Syncs a template, and checks that neither it nor the cluster's export shows a diff afterward. */
async function sync(
  { home, run }: Site,
  planes: string,
  workers: string,
  cluster = CLUSTER,
): Promise<void> {
  const documents = [
    cluster,
    `kind: ControlPlane\n${planes}`,
    `kind: Workers\ndeleteStrategy: {type: Rolling, rolling: {maxParallelism: 1}}\n${workers}`,
  ];
  await Deno.writeTextFile(`${home}/cluster.yaml`, documents.join("\n---\n"));
  ok(await run("template diff -f cluster.yaml") !== "");
  await run("template sync -f cluster.yaml");
  await Deno.writeTextFile(
    `${home}/export.yaml`,
    await run(`template export --include-kernel-args=${workers.includes("kernelArgs")} -c ${NAME}`),
  );
  for (const file of ["cluster", "export"]) {
    strictEqual(await run(`template diff -f ${file}.yaml`), "");
  }
}

/**
 * Waits with omnictl until the cluster is ready, checks etcd's members, and returns the machines.
 */
async function untilReady({ run, state, world }: Site) {
  match(await run(`status ${NAME} --wait ${DEADLINE_MS}ms`), /Load Balancer Ready/);
  const nodes = (await listResources(state, MachineSetNode)).map(({ metadata }) => metadata);
  const idsOf = (role: string) => nodes.filter(({ labels }) => role in labels).map(({ id }) => id);
  const [planes, workers] = [idsOf(LABEL_CONTROL_PLANE_ROLE), idsOf(LABEL_WORKER_ROLE)];
  const [cluster] = world.clusters().values();
  deepStrictEqual(cluster?.etcd.members().map(({ machineId }) => machineId).sort(), planes);
  return { planes, workers };
}

function callsOf({ machines }: Site, name: string): number {
  return machines.reduce((sum, { calls }) => sum + (calls.get(name) ?? 0), 0);
}

const STEPS: Readonly<Record<string, (site: Site) => Promise<void>>> = {
  "an unlimited worker set leaves enough machines for the control plane": async (site) => {
    await sync(site, ofClass(3), ofClass("unlimited"));
    const { planes, workers } = await untilReady(site);
    deepStrictEqual([planes.length, workers.length], [3, 2]);
  },
  "a cluster that lacks machines is not ready, and says why": async (site) => {
    await sync(site, ofClass(3), ofClass(3));
    await site.run(`status ${NAME} --wait 1s`, 1);
    const sets = await listResources(site.state, MachineSetStatus);
    match(sets.map(({ spec }) => spec.error).join(), /2 of 3 machines: 5 machines fit class "any"/);
  },
  "both sets shrink, and a machine of a class that is locked stays": async (site) => {
    const nodes = await listResources(site.state, MachineSetNode);
    const youngest = nodes.findLast(({ metadata }) => LABEL_WORKER_ROLE in metadata.labels)
      ?.metadata.id;
    await site.run(`machine lock ${youngest}`);
    await sync(site, ofClass(1), ofClass(1));
    const { planes, workers } = await untilReady(site);
    deepStrictEqual([planes.length, workers], [1, [youngest]]);
    await site.run(`machine unlock ${youngest}`);
  },
  "a sync that changes nothing cannot unlock the cluster": async (site) => {
    await site.run(`lock ${NAME}`);
    match(await site.run("template sync -f cluster.yaml", 1), /batuta ctl cluster unlock/);
    await site.run(`unlock ${NAME}`);
    await site.run("template diff -f cluster.yaml");
  },
  "switching from a class to named machines resets no machine": async (site) => {
    const [before, resets] = [await untilReady(site), callsOf(site, "Reset")];
    await sync(site, named(before.planes), named(before.workers));
    deepStrictEqual([await untilReady(site), callsOf(site, "Reset")], [before, resets]);
  },
  "a class takes etcd over from the named control plane that the client removes": async (site) => {
    const before = await untilReady(site);
    await sync(site, ofClass(1), named(before.workers));
    notDeepStrictEqual((await untilReady(site)).planes, before.planes);
    strictEqual(callsOf(site, "Bootstrap"), 1);
  },
  "features take effect, and one that the server lacks is refused": async (site) => {
    const { workers } = await untilReady(site);
    await sync(site, ofClass(1), named(workers), CLUSTER + FEATURES);
    const [cluster] = site.world.clusters().values();
    await within(
      DEADLINE_MS,
      "the exposer runs and a backup is made",
      async () =>
        cluster?.objects.all.has("DaemonSet/kube-system/batuta-service-exposer") === true &&
        (await listResources(site.state, EtcdBackup)).length > 0,
    );
    const text = await Deno.readTextFile(`${site.home}/cluster.yaml`);
    await Deno.writeTextFile(
      `${site.home}/lacking.yaml`,
      text.replace("enableWorkloadProxy", "diskEncryption"),
    );
    match(await site.run("template sync -f lacking.yaml", 1), /needs kms.enabled/);
  },
  "a control plane with a bootstrapSpec starts from the backup": async (site) => {
    const { workers } = await untilReady(site);
    const [backup] = await listResources(site.state, EtcdBackup);
    const [identity] = await listResources(site.state, ClusterUUID);
    await site.state.teardownAndDestroy(refOf(MachineSet, `${NAME}-control-planes`));
    const spec =
      `bootstrapSpec: {clusterUUID: ${identity?.spec.uuid}, snapshot: ${backup?.spec.snapshot}}`;
    await sync(site, `${ofClass(1)}\n${spec}`, named(workers), CLUSTER + FEATURES);
    await untilReady(site);
    strictEqual(callsOf(site, "EtcdRecover"), 1);
  },
  "kernel arguments reach the system of their machine": async (site) => {
    const { workers } = await untilReady(site);
    await sync(site, ofClass(1), `${named(workers)}\nkernelArgs: [mitigations=auto]`);
    const having = () =>
      site.machines.filter(({ installation }) =>
        installation?.kernelArgs?.includes("mitigations=auto")
      ).map(({ uuid }) => uuid);
    await within(DEADLINE_MS, "the worker has them", () => having().length > 0);
    deepStrictEqual(having(), workers);
  },
  "manifests, health checks and extensions are accepted and exported": async (site) => {
    const { workers } = await untilReady(site);
    await sync(site, ofClass(1), named(workers), CLUSTER.replace("patches:", `${EXTRAS}patches:`));
  },
  "a deleted cluster leaves no resources": async ({ run, state, machines }) => {
    await run("template delete -f cluster.yaml");
    deepStrictEqual(machines.filter((machine) => machine.view().stage !== "maintenance"), []);
    for (
      const type of CATALOGUE.filter(({ access, namespace }) =>
        access !== "hidden" && namespace !== "virtual"
      )
    ) {
      await within(
        DEADLINE_MS,
        `no ${type.type} is left`,
        async () =>
          (await state.list(type)).every(({ metadata: { id, labels } }) =>
            ![id, ...Object.values(labels)].join().includes(NAME)
          ),
      );
    }
  },
};

const missing = hasProgram("go", "version") ? "" : " (skipped: go is not installed)";

Deno.test({
  name: `cluster templates of every kind sync, diff, export and delete${missing}`,
  ignore: missing !== "",
  async fn(test) {
    await using site = await startWorkspace();
    for (const [name, step] of Object.entries(STEPS)) {
      if (!await test.step(name, () => step(site))) break;
    }
  },
});
