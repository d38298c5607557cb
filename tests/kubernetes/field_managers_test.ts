// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Manifests that other tools take over, against a real API server and the real Helm. */

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { ObjectClient } from "../../adapters/kubernetes/manifests/object_client.ts";
import { syncManifests, type SyncOptions } from "../../adapters/kubernetes/manifests/sync.ts";
import { asTrees, valueAt } from "../../adapters/kubernetes/objects.ts";
import { BOOTSTRAP_DRY_RUN } from "../../controllers/kubernetes/manifests/bootstrap.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { type Manifest, parseManifests } from "../../lib/lang/yaml/manifests.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import { ANNOTATION_OVERWRITE } from "../../resources/labels.ts";
import { hasProgram } from "../support/lab_server.ts";
import { within } from "../support/server_process.ts";
import { type HookCluster, startHookCluster } from "./helm_hooks.ts";

const MISSING = [["etcd", "--version"], ["kube-apiserver", "--version"], ["helm", "version"]]
  .filter(([name = "", ...args]) => !hasProgram(name, ...args)).map(([name]) => name);
const NOTE = MISSING.length === 0 ? "" : ` (skipped: ${MISSING.join(" and ")} not installed)`;

/** One DaemonSet, and the tools that write it. */
function createAgent(cluster: HookCluster, name: string) {
  const client = new ObjectClient(cluster.caller, cluster.target, new AbortController().signal);
  const textOf = (tag: string): string =>
    `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: ${name}, namespace: kube-system}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata: {labels: {app: agent}}
    spec: {containers: [{name: agent, image: "agent:${tag}"}]}`;
  const manifestOf = (tag: string): Manifest => {
    const [manifest] = parseManifests(textOf(tag));
    ok(manifest);
    return manifest;
  };
  const group = cluster.group(name);
  return {
    async image(): Promise<unknown> {
      const live = await client.find(manifestOf("any"));
      return asTrees(valueAt(live, "spec", "template", "spec", "containers"))[0]?.image;
    },
    async applyAs(fieldManager: string, tag: string): Promise<void> {
      const manifest = manifestOf(tag);
      await client.apply(manifest, manifest.object, {
        fieldManager,
        isDryRun: false,
        isForced: true,
      });
    },
    async installWithHelm(tag: string): Promise<void> {
      const chart = `${cluster.directory}/${name}`;
      await Deno.mkdir(`${chart}/templates`, { recursive: true });
      await Deno.writeTextFile(`${chart}/Chart.yaml`, "{apiVersion: v2, name: a, version: 1.0.0}");
      await Deno.writeTextFile(`${chart}/templates/agent.yaml`, textOf(tag));
      const force = (await cluster.helm("version", "--short")).startsWith("v3")
        ? []
        : ["--force-conflicts"];
      await cluster.helm("upgrade", "-i", name, chart, "-n=default", "--take-ownership", ...force);
    },
    /** Without a tag, the DaemonSet has left the manifests. */
    async syncBootstrap(tag?: string, more: Partial<SyncOptions> = {}): Promise<string> {
      const options = { ...BOOTSTRAP_DRY_RUN, inventory: name, isDryRun: false, ...more };
      const outcomes = await Array.fromAsync(
        syncManifests(client, tag ? [manifestOf(tag)] : [], options),
      );
      return outcomes.map((each) => each.error ?? each.managedBy ?? each.keptFor ?? each.change)
        .join();
    },
    /** Returns the field managers to which the group has released objects. */
    async syncGroup(tag: string, annotations: Record<string, string> = {}): Promise<string[]> {
      const spec = { mode: group.mode, data: textOf(tag) };
      group.group = fakeResource(KubernetesManifestGroup, group.id, spec, { annotations });
      await group.pass();
      return Object.values(group.status?.spec.released ?? {});
    },
    deleteGroup: (): Promise<void> => group.remove(),
  };
}

type Agent = ReturnType<typeof createAgent>;

const STEPS: Readonly<Record<string, (agent: Agent) => Promise<void>>> = {
  "a bootstrap manifest that Flux manages is neither applied nor pruned": async (agent) => {
    await agent.syncBootstrap("v1.18.2");
    await agent.applyAs("helm-controller", "v1.20.1");
    strictEqual(await agent.syncBootstrap("v1.18.2"), "helm-controller");
    strictEqual(await agent.syncBootstrap("v1.21.0"), "helm-controller");
    strictEqual(await agent.syncBootstrap(), "foreign");
    strictEqual(await agent.image(), "agent:v1.20.1");
  },
  "an object that was taken back from Helm follows the manifests again": async (agent) => {
    await agent.syncBootstrap("v1.18.2");
    await agent.installWithHelm("v1.18.2");
    strictEqual(await agent.syncBootstrap("v1.18.3"), "helm");
    strictEqual(await agent.syncBootstrap("v1.18.3", { mayOverwrite: () => true }), "applied");
    await agent.syncBootstrap("v1.18.4");
    strictEqual(await agent.image(), "agent:v1.18.4");
  },
  "a manual edit is corrected, unless that is a downgrade": async (agent) => {
    await agent.syncBootstrap("v1.9.0");
    await agent.applyAs("kubectl", "debug");
    strictEqual(await agent.syncBootstrap("v1.9.0"), "applied");
    await agent.applyAs("kubectl", "v1.10.0");
    strictEqual(await agent.syncBootstrap("v1.9.0"), "kubectl");
    strictEqual(await agent.syncBootstrap("v1.10.0"), "none");
    strictEqual(await agent.syncBootstrap("v1.9.0"), "applied");
    strictEqual(await agent.syncBootstrap(), "deleted");
  },
  "a group overwrites Argo CD only on request, and never deletes its object": async (agent) => {
    await agent.applyAs("argocd-controller", "1.0");
    deepStrictEqual(await agent.syncGroup("2.0"), ["argocd-controller"]);
    deepStrictEqual(await agent.syncGroup("2.0", { [ANNOTATION_OVERWRITE]: "true" }), []);
    strictEqual(await agent.image(), "agent:2.0");
    await agent.applyAs("argocd-controller", "1.0");
    await agent.deleteGroup();
    strictEqual(await agent.image(), "agent:1.0");
  },
  "a group adopts a Helm release without a downgrade, until Helm writes again": async (agent) => {
    await agent.installWithHelm("2.0");
    deepStrictEqual(await agent.syncGroup("1.0"), ["helm"]);
    for (const tag of ["2.0", "3.0"]) deepStrictEqual(await agent.syncGroup(tag), []);
    strictEqual(await agent.image(), "agent:3.0");
    const second = Math.floor(Date.now() / 1_000);
    await within(60_000, "managedFields get a later time", () => Date.now() / 1_000 >= second + 1);
    await agent.installWithHelm("2.1");
    deepStrictEqual(await agent.syncGroup("3.0"), ["helm"]);
    strictEqual(await agent.image(), "agent:2.1");
  },
};

Deno.test({
  name: `objects that other tools manage${NOTE}`,
  ignore: MISSING.length > 0,
  fn: async (t) => {
    await using cluster = await startHookCluster();
    for (const [index, [name, step]] of Object.entries(STEPS).entries()) {
      await t.step(name, () => step(createAgent(cluster, `agent-${index}`)));
    }
  },
});
