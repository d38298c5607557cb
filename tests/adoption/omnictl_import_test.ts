// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The stock client imports running clusters, unlocks one and aborts the import of another.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { findResource, replaceResource } from "../../lib/cosi/typed.ts";
import { APPLY_DRY_RUN } from "../../lab/api/apply.ts";
import { paceAt } from "../../lab/machine_core.ts";
import {
  type StandaloneCluster,
  type StandaloneOptions,
  startStandaloneCluster,
} from "../../lab/standalone.ts";
import { failsWith } from "../../lab/testing_machine.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterImportStatus } from "../../resources/cluster/handover.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ImportedClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { MachinePendingUpdate } from "../../resources/config/machine_config.ts";
import {
  ANNOTATION_CLUSTER_DETACH,
  ANNOTATION_CLUSTER_LOCKED,
  LABEL_TAINTED_BY_IMPORT,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { differences } from "../../talos/config/adoption/compare.ts";
import { loadConfig } from "../../talos/config/config_load.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { createResource, listResources, within } from "../support/server_process.ts";
import { setVersion, startUpgradeSite, untilStatus } from "../support/talos_site.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";

const missing = hasProgram("go", "version") ? "" : " (skipped: go is not installed)";

const PATCH = `machine:
  files: [{path: /var/motd, op: create, permissions: 0o644, content: hello}]
  registries: {mirrors: {docker.io: {endpoints: ["https://mirror.example.com"]}}}
  kubelet: {extraArgs: {max-pods: "200"}}
cluster:
  apiServer: {certSANs: [api.example.com]}
`;

const EARLIER_SERVER = `apiVersion: v1alpha1
kind: EventSinkConfig
endpoint: "[fdae:41e4:649b:9303::1]:9"
`;

const ADMIN_ACCESS = `machine:
  features:
    kubernetesTalosAPIAccess:
      enabled: true
      allowedRoles: [os:admin, os:reader]
      allowedKubernetesNamespaces: [system-upgrade]
`;

const HARMFUL = /Bootstrap|Reset|Reboot|Upgrade|Install|EtcdLeave|EtcdRemove|EtcdForfeit/;

/** A cluster, with the state of its machines before the import. */
interface Imported extends StandaloneCluster {
  readonly before: readonly { readonly bootId: string; readonly config: string }[];
}

interface Bench {
  readonly state: State;
  omnictl(...args: string[]): Promise<{ code: number; text: string }>;
  /** Starts a cluster and imports it. */
  importCluster(options: StandaloneOptions): Promise<Imported>;
}

async function startBench(cleanup: AsyncDisposableStack): Promise<Bench> {
  const home = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(home, { recursive: true }));
  const { server, state } = await startUpgradeSite(cleanup, 0);
  await buildGo("omnictl", `${home}/omnictl`);
  const omnictl: Bench["omnictl"] = async (...args) => {
    const { code, stderr } = await new Deno.Command(`${home}/omnictl`, {
      args,
      cwd: home,
      env: {
        OMNI_ENDPOINT: `http://127.0.0.1:${server.apiPort}`,
        OMNICONFIG: `${home}/config`,
        TALOSCONFIG: `${home}/talosconfig`,
        HOME: home,
      },
    }).output();
    return { code, text: new TextDecoder().decode(stderr) };
  };
  const importCluster: Bench["importCluster"] = async (options) => {
    const cluster = cleanup.use(await startStandaloneCluster({ pace: paceAt(200), ...options }));
    const before = cluster.machines.map(({ bootId, config = "" }) => ({ bootId, config }));
    await Deno.writeTextFile(`${home}/talosconfig`, cluster.talosconfig);
    const nodes = `--nodes=${cluster.addresses.join()}`;
    const { code, text } = await omnictl("cluster", "import", nodes);
    strictEqual(code, 0, text);
    return { ...cluster, before };
  };
  return { state, omnictl, importCluster };
}

/** Waits until all machines are checked and the changes match. */
async function untilChecked({ state }: Bench, cluster: Imported, changes: RegExp): Promise<void> {
  let seen: unknown;
  await within(DEADLINE_MS, "the import is checked", async () => {
    const spec = seen = (await findResource(state, ClusterImportStatus, cluster.name))?.spec;
    return spec?.machines.length === cluster.machines.length && spec.blockers.length === 0 &&
      changes.test(spec.changes.join("; "));
  }).catch((cause) => {
    throw new Error(`The status is ${JSON.stringify(seen)}`, { cause });
  });
}

/** Tries again while the server is checking a machine once more, as a user would. */
async function unlock({ omnictl }: Bench, name: string): Promise<{ code: number; text: string }> {
  let result = { code: -1, text: "" };
  await within(DEADLINE_MS, "the import has finished", async () => {
    result = await omnictl("cluster", "unlock", name);
    return !result.text.includes("has not finished");
  });
  return result;
}

function assertUnharmed({ machines, before, world }: Imported): void {
  deepStrictEqual(machines.map(({ bootId }) => bootId), before.map(({ bootId }) => bootId));
  doesNotMatch(machines.flatMap(({ calls }) => [...calls.keys()]).join(), HARMFUL);
  const nodes = [...world.clusters().values()].flatMap(({ nodes }) => nodes.list());
  deepStrictEqual(nodes.map(({ unschedulable }) => unschedulable), machines.map(() => false));
}

function applies({ machines }: Imported): number[] {
  return machines.map(({ calls }) =>
    (calls.get("ApplyConfiguration") ?? 0) - (calls.get(APPLY_DRY_RUN) ?? 0)
  );
}

async function importAndUnlock(bench: Bench): Promise<Imported> {
  const { state } = bench;
  const cluster = await bench.importCluster({
    name: "one",
    contract: "v1.10",
    workers: 1,
    // Without this field, GRUB ignores the server's address in the image of the later upgrade.
    patches: [PATCH, EARLIER_SERVER, "machine: {install: {grubUseUKICmdline: true}}"],
  });
  await untilChecked(bench, cluster, /^$/);
  const stored = await findResource(state, Cluster, "one");
  strictEqual(stored?.metadata.annotations[SETTINGS.endpoint.key], cluster.endpoint);
  await rejects(state.get(refOf(ImportedClusterSecret, "one")), failsWith("permissionDenied"));
  for (const { spec } of await listResources(state, ConfigPatch)) {
    doesNotMatch(spec.data, /installer|EventSinkConfig/);
  }
  strictEqual((await findResource(state, MachineSet, "one-workers"))?.spec.updateStrategy, 1);
  await within(
    DEADLINE_MS,
    "each machine shows its pending difference",
    async () => (await listResources(state, MachinePendingUpdate)).length === 2,
  );
  deepStrictEqual(applies(cluster), [1, 1]);

  await createResource(state, ClusterMaintenance, "one", { controlPlaneWatch: "0s" });
  const { code, text } = await unlock(bench, "one");
  strictEqual(code, 0, text);
  await within(DEADLINE_MS, "the machines run the generated configurations", async () => {
    const statuses = await listResources(state, ClusterMachineStatus);
    return statuses.every(({ spec }) => spec.configUpToDate) &&
      (await findResource(state, ClusterStatus, "one"))?.spec.ready === true;
  });
  for (const [index, { config = "" }] of cluster.machines.entries()) {
    const before = cluster.before[index]?.config ?? "";
    deepStrictEqual(differences(loadConfig(config), loadConfig(before)), []);
  }
  assertUnharmed(cluster);
  const status = await findResource(state, ClusterStatus, "one");
  ok(status && LABEL_TAINTED_BY_IMPORT in status.metadata.labels);
  return cluster;
}

async function upgradeAndDetach({ state }: Bench, cluster: Imported): Promise<void> {
  await setVersion({ state }, "1.12.12", { [SETTINGS.endpoint.key]: cluster.endpoint });
  await untilStatus({ state }, /^Done 1\.12\.12/);
  // The new image lets a machine rejoin after a reset.
  for (const { installation } of cluster.machines) {
    match(installation?.kernelArgs ?? "", /siderolink\.api=/);
  }
  const harmful = () =>
    cluster.machines.map(({ calls }) => [...calls].filter(([name]) => HARMFUL.test(name)));
  const before = harmful();
  const stored = await findResource(state, Cluster, "one");
  ok(stored);
  const marks = { [ANNOTATION_CLUSTER_LOCKED]: "", [ANNOTATION_CLUSTER_DETACH]: "" };
  const annotations = { ...stored.metadata.annotations, ...marks };
  await replaceResource(state, Cluster, stored, { spec: stored.spec, annotations });
  await state.teardownAndDestroy(refOf(Cluster, "one"));
  deepStrictEqual(harmful(), before);
  ok(cluster.machines.every((machine) => machine.view().stage === "running"));
}

async function refuseAndAbort(bench: Bench): Promise<void> {
  const { state, omnictl } = bench;
  const cluster = await bench.importCluster({
    name: "two",
    workers: 1,
    configure: ({ index }, generated) => applyPatches(generated, index === 0 ? [ADMIN_ACCESS] : []),
  });
  // The client cuts the role out of its patch without a word.
  await untilChecked(bench, cluster, /^machine \S+ changes \S+allowedRoles$/);
  const refusal = await unlock(bench, "two");
  strictEqual(refusal.code, 1);
  match(refusal.text, /allowedRoles.*--accept-changes/);

  const abort = await omnictl("cluster", "import", "abort", "two");
  strictEqual(abort.code, 0, abort.text);
  strictEqual(await findResource(state, Cluster, "two"), undefined);
  const link = await findResource(state, Link, cluster.machines[0]?.uuid ?? "");
  ok(link?.metadata.phase !== "running");
  assertUnharmed(cluster);
  deepStrictEqual(applies(cluster), [1, 1]);
}

Deno.test(`omnictl imports, unlocks and aborts without a reboot or a reset${missing}`, {
  ignore: missing !== "",
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const bench = await startBench(cleanup);
  await upgradeAndDetach(bench, await importAndUnlock(bench));
  await refuseAndAbort(bench);
});
