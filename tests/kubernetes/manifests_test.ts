// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Groups of manifests, an upgrade and the stock client, against a real Kubernetes.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { digestOfGroup } from "../../controllers/shared/group_digest.ts";
import { peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterWorkloadProxyStatus } from "../../resources/kubernetes/services.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
} from "../../resources/kubernetes/manifests.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { ANNOTATION_DRY_RUN, LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { type SecuredSite, startCluster, startSecuredSite } from "../support/secured_cluster.ts";
import { edit } from "../support/edit.ts";
import { CLUSTER, DEADLINE_MS } from "../support/emulated_cluster.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";
import { openTerminal, type Terminal } from "../support/terminal.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { RiskVerdict } from "../../proto/gen/batuta/risk_pb.ts";

const PROGRAMS = findKubernetesPrograms();
const HAS_ALL = PROGRAMS !== undefined && hasProgram("kubectl", "version", "--client");
const labels = { [LABEL_CLUSTER]: CLUSTER };

const NAMESPACE = "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}";
const WIDGET = "{apiVersion: example.org/v1, kind: Widget, metadata: {name: w, namespace: shop}}";
const DEFINITION = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.org}
spec:
  group: example.org
  scope: Cluster
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]`;
const ROLE =
  '{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: "shop:read"}}';
const secret = (value: string) =>
  `{apiVersion: v1, kind: Secret, metadata: {name: key, namespace: shop}, stringData: {k: ${value}}}`;
const map = (name: string, value: string, field = "data") =>
  `{apiVersion: v1, kind: ConfigMap, metadata: {name: ${name}}, ${field}: {k: ${value}}}`;

interface Fixture extends Terminal, Pick<SecuredSite, "state"> {}

/** Deleting a namespace or a CRD waits for an approval. */
async function approveLosses(state: Fixture["state"]): Promise<void> {
  for (const { id, verdict } of peekResource(state, ClusterRiskStatus, CLUSTER)?.spec.risks ?? []) {
    if (verdict !== RiskVerdict.UNACKNOWLEDGED) continue;
    await putResource(state, RiskAcknowledgement, { id, labels, spec: {} });
  }
}

/** Writes a manifest group, waits for the sync result that `how` names, and returns its objects. */
async function put(
  { state }: Fixture,
  id: string,
  documents: string[],
  how: "applied" | "tried" | "dry" = "applied",
  mode = Mode.FULL,
) {
  const annotations = { name: id, ...(how === "dry" && { [ANNOTATION_DRY_RUN]: "" }) };
  await putResource(state, KubernetesManifestGroup, {
    id,
    labels,
    annotations,
    spec: { mode, data: documents.join("\n---\n") },
  });
  const group = peekResource(state, KubernetesManifestGroup, id);
  ok(group);
  const status = () => peekResource(state, KubernetesManifestGroupStatus, id)?.spec;
  await within(DEADLINE_MS, `${id} is ${how}`, async () => {
    await approveLosses(state);
    const { sha256, error, objects = [] } = status() ?? {};
    return sha256 === digestOfGroup(group) && !error &&
      (how !== "applied" || objects.every(({ state }) => state === "applied"));
  }).catch((cause) => Promise.reject(new Error(JSON.stringify(status()), { cause })));
  return status()?.objects ?? [];
}

async function remove({ state }: Fixture, id: string): Promise<void> {
  await removeResource(state, KubernetesManifestGroup, id);
  await within(
    DEADLINE_MS,
    `${id} is gone`,
    async () => {
      await approveLosses(state);
      return !peekResource(state, KubernetesManifestGroup, id);
    },
  );
}

async function showsAndApplies(fixture: Fixture): Promise<void> {
  const all = [WIDGET, ROLE, DEFINITION, NAMESPACE];
  const shown = await put(fixture, "shop", [secret("hunter2"), ...all], "dry");
  deepStrictEqual(shown.map(({ state, error }) => state + error), Array(5).fill("pending"));
  match(await fixture.fail("kubectl get namespace shop"), /not found/);
  await put(fixture, "shop", [secret("hunter2"), ...all]);
  await fixture.run("kubectl get widget w");
  const changed = (await put(fixture, "shop", [secret("hunter3"), ...all], "dry")).filter((
    { diff },
  ) => diff);
  deepStrictEqual(changed.map(({ name }) => name), ["key"]);
  match(changed[0]?.diff ?? "", /^\+ +k: .*changed/m);
  doesNotMatch(JSON.stringify([shown, changed]), /hunter|aHVudGVy/);
}

async function prunes(fixture: Fixture): Promise<void> {
  const tried = await put(fixture, "shop", [secret("a"), map("typo", "a", "dta")], "tried");
  match(tried.map(({ error }) => error).join(), /dta/);
  await fixture.run("kubectl get clusterrole shop:read");
  // Like Talos and talosctl, a second field manager owns the keys of the inventory too.
  const [name] =
    /batuta-manifests-shop\S+/.exec(await fixture.run("kubectl get cm -n kube-system")) ?? [];
  const inventory = () => fixture.run(`kubectl get cm ${name} -n kube-system -o jsonpath={.data}`);
  await fixture.run(
    "kubectl apply --server-side --field-manager=other -n kube-system -f -",
    `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "${name}"}, "data": ${await inventory()}}`,
  );
  await put(fixture, "shop", [secret("a")]);
  doesNotMatch(await inventory(), /ClusterRole/);
  match(await fixture.fail("kubectl get clusterrole shop:read"), /not found/);
  match(await fixture.run("kubectl get namespace shop"), /Active/);
  await remove(fixture, "shop");
  match(await fixture.fail("kubectl get secret key -n shop"), /not found/);
  doesNotMatch(await fixture.run("kubectl get configmaps -n kube-system"), /batuta-manifests/);
}

async function handsOver(fixture: Fixture): Promise<void> {
  const read = () =>
    fixture.run("kubectl get configmap moved -o jsonpath={.metadata.uid}/{.data.k}");
  await put(fixture, "first", [map("moved", "a")]);
  const before = await read();
  match(
    (await put(fixture, "second", [map("moved", "b")], "tried"))[0]?.error ?? "",
    /belongs to .*first/,
  );
  await remove(fixture, "first");
  await put(fixture, "second", [map("moved", "c")]);
  strictEqual(await read(), before.replace("/a", "/c"));
}

async function createsOnce(fixture: Fixture): Promise<void> {
  await put(fixture, "once", [map("gone", "a"), map("kept", "a")], "applied", Mode.ONE_TIME);
  await fixture.run("kubectl delete configmap gone");
  await put(
    fixture,
    "once",
    [map("gone", "a"), map("kept", "b"), map("more", "a")],
    "applied",
    Mode.ONE_TIME,
  );
  await remove(fixture, "once");
  strictEqual(
    await fixture.run(
      "kubectl get configmap gone kept more --ignore-not-found -o jsonpath={..data.k}",
    ),
    "a a",
  );
}

async function runsTheExposer({ state, run }: Fixture): Promise<void> {
  await run(
    "kubectl annotate service kubernetes omni-kube-service-exposer.sidero.dev/port=50080:https",
  );
  await edit(state, Cluster, CLUSTER, { spec: { features: { enableWorkloadProxy: true } } });
  await within(
    DEADLINE_MS,
    "it is exposed",
    () => peekResource(state, ClusterWorkloadProxyStatus, CLUSTER)?.spec.numExposedServices === 1,
  );
  await run("kubectl rollout status daemonset/batuta-service-exposer -n kube-system");
}

async function servesOmnictl({ state, run, fail }: Fixture, home: string): Promise<void> {
  await buildGo("omnictl", `${home}/omnictl`);
  const omnictl = `${home}/omnictl cluster kubernetes`;
  await run(`${omnictl} manifest-sync one --dry-run=false`);
  await run(`${omnictl} upgrade-pre-checks one --to v1.35.0`);
  match(await fail(`${omnictl} upgrade-pre-checks one --to 1.36.0`), /cannot skip a minor/);
  await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { controlPlaneWatch: "0s" } });
  const template = await run(`${home}/omnictl cluster template export -c one`);
  await Deno.writeTextFile(`${home}/one.yaml`, template.replace("1.34.1", "1.35.0"));
  await run(`${home}/omnictl cluster template sync -f one.yaml`);
  await run(`${home}/omnictl cluster template status -f one.yaml --wait 4m`);
  const { nodes = [], staticPods = [] } = peekResource(state, KubernetesStatus, CLUSTER)?.spec ??
    {};
  deepStrictEqual([
    nodes[0]?.kubeletVersion,
    ...staticPods[0]?.staticPods.map(({ version }) => version) ?? [],
  ], Array(4).fill("1.35.0"));
  match(
    await run(`${omnictl} manifest-sync one`),
    /no changes[^]*\n\+.*kube-proxy:v1.35.0[^]*dry run/,
  );
  match(
    await run(`${omnictl} manifest-sync one --dry-run=false`),
    /waiting for apps\/v1.DaemonSet\/kube-system\/kube-proxy/,
  );
  match(await run("kubectl get pods -A -l k8s-app=kube-proxy -o jsonpath={..image}"), /v1.35.0/);
}

Deno.test({
  name: `manifests in a real Kubernetes${
    HAS_ALL ? "" : " (skipped: Kubernetes or kubectl not installed)"
  }`,
  ignore: !HAS_ALL,
  fn: async (t) => {
    await using site = await startSecuredSite({
      talosVersions: [{ version: TALOS_VERSION, kubernetes: ["1.34.1", "1.35.0", "1.36.0"] }],
      workloadProxy: { domain: "apps.localhost", bindAddress: "127.0.0.1:0" },
    });
    await using _cluster = await startCluster(site, PROGRAMS);
    const { directory: home, state } = site;
    const [cluster] = Deno.readDirSync(`${home}/kubernetes`);
    await Deno.writeTextFile(`${home}/ca.pem`, site.caPem ?? "");
    const fixture = {
      state,
      ...openTerminal(home, {
        KUBECONFIG: `${home}/kubernetes/${cluster?.name}/kubeconfig`,
        OMNI_SERVICE_ACCOUNT_KEY: (await site.as("operator@example.org", "Operator")).serviceKey,
        OMNI_ENDPOINT: site.url,
        SSL_CERT_FILE: `${home}/ca.pem`,
      }),
    };
    await t.step("a dry run changes nothing and shows no secret", () => showsAndApplies(fixture));
    await t.step("pruning runs only after all applies succeed", () => prunes(fixture));
    await t.step("an object moves between groups and is not recreated", () => handsOver(fixture));
    await t.step("a one-time group creates each object once", () => createsOnce(fixture));
    await t.step("the exposer is accepted", () => runsTheExposer(fixture));
    await t.step({
      name: "omnictl checks, upgrades and syncs",
      ignore: !hasProgram("go", "version"),
      fn: () => servesOmnictl(fixture, home),
    });
  },
});
