// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests a cluster's life with only offline bundles: no factory, and no registry but the server's.

import { match, notStrictEqual, ok, strictEqual } from "node:assert/strict";
import { listResources, peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { startMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { importBundle } from "../../adapters/registry/import.ts";
import { temporaryDirectory } from "../../adapters/registry/testing.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { KubernetesVersion } from "../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_SCHEMATIC_ERROR,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import {
  ExtensionsConfiguration,
  SchematicConfiguration,
} from "../../resources/talos/extensions.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { kernelArgs, within } from "../support/server_process.ts";
import { startOfflineSite } from "./offline_site.ts";
import { REAL_CLIENTS_TEST } from "./real_clients.ts";
import { makeBundle } from "../support/small_bundle.ts";
import { unprotect } from "../support/unprotect.ts";

const IN_CLUSTER = { [LABEL_CLUSTER]: "one" };
const CONTROL_PLANE = { ...IN_CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" };

/** The machine pulls through the tunnel, and needs neither a time server nor discovery. */
const PATCH = `machine:
  time: {disabled: true}
cluster:
  discovery: {enabled: false}
---
apiVersion: v1alpha1
kind: RegistryMirrorConfig
name: "*"
endpoints: [{url: "http://[fdae:41e4:649b:9303::1]:8095"}]
skipFallback: true
`;

function until(what: string, condition: () => unknown): Promise<void> {
  return within(180_000, what, () => Boolean(condition()));
}

Deno.test(REAL_CLIENTS_TEST);

Deno.test("a cluster is created, upgraded and deleted with only bundles", async () => {
  using directory = temporaryDirectory();
  await using site = await startOfflineSite(directory.path);
  const { state, joinUrl } = site;
  const load = async (name: string, content: Omit<Parameters<typeof makeBundle>[0], "out">) => {
    const bundle = await makeBundle({ out: `${directory.path}/${name}.tar`, joinUrl, ...content });
    await importBundle(`${directory.path}/registry`, bundle.path);
    return bundle;
  };
  const talos = ["1.12.11", "1.13.9"];
  const { schematic } = await load("first", { talos, kubernetes: ["1.34.1"], without: ["etcd"] });
  const pace = paceAt(500);
  const machine = startMachine({
    kernelArgs: kernelArgs(site.provisionPort),
    isAirGapped: true,
    pace,
  });
  await using _ = { [Symbol.asyncDispose]: () => machine.close() };
  const id = machine.uuid;
  const status = () => peekResource(state, MachineStatus, id)?.spec;
  const isReady = () => peekResource(state, ClusterStatus, "one")?.spec.ready;
  const setVersion = (talosVersion: string) =>
    putResource(state, Cluster, { id: "one", spec: { talosVersion, kubernetesVersion: "1.34.1" } });
  await until("the versions are offered", () => listResources(state, OfferedTalosVersion)[1]);
  await until("the machine is inventoried", () => status()?.hardware?.blockdevices.length);

  await putResource(state, ConfigPatch, {
    id: "500-site",
    labels: IN_CLUSTER,
    spec: { data: PATCH },
  });
  await setVersion("1.12.11");
  await putResource(state, ClusterMaintenance, { id: "one", spec: { controlPlaneWatch: "0s" } });
  await putResource(state, MachineSet, {
    id: "one-control-planes",
    labels: CONTROL_PLANE,
    spec: {},
  });
  const labels = { ...CONTROL_PLANE, [LABEL_MACHINE_SET]: "one-control-planes" };
  await putResource(state, MachineSetNode, { id, labels, spec: {} });
  const misses = async () => /result="missing"\} [1-9]/.test(await site.registry.metrics());
  await within(180_000, "the machine asks for the image of etcd", misses);
  strictEqual(machine.installation?.schematic, schematic);
  ok(!isReady() && machine.disk.etcdMemberId === undefined);
  await load("etcd", { images: ["registry.k8s.io/etcd:v3.6.11", "registry.k8s.io/etcd:v3.6.12"] });
  await until("the cluster is ready", isReady);

  const spec = { extensions: ["iscsi-tools"] };
  await putResource(state, ExtensionsConfiguration, { id: "iscsi", labels: IN_CLUSTER, spec });
  const refusal = () =>
    peekResource(state, SchematicConfiguration, id)?.metadata
      .annotations[ANNOTATION_SCHEMATIC_ERROR];
  await until("the extension is refused", refusal);
  match(refusal() ?? "", /no imported bundle has the extension "iscsi-tools" for 1\.12\.11/);
  await load("iscsi", { talos: ["1.13.9"], kubernetes: ["1.35.0"], ...spec });
  await until("the bundle is loaded", () => peekResource(state, KubernetesVersion, "1.35.0"));
  await setVersion("1.13.9");
  await until("the machine is upgraded", () => status()?.talosVersion === "v1.13.9" && isReady());
  notStrictEqual(machine.installation?.schematic, schematic);
  match(machine.installation?.schematicText ?? "", /siderolabs\/iscsi-tools/);

  await removeResource(state, ExtensionsConfiguration, "iscsi");
  await unprotect(state, "one");
  await state.teardownAndDestroy({ namespace: "default", type: Cluster.type, id: "one" });
  await until("the machine has rejoined", () => status()?.maintenance && status()?.connected);
  strictEqual(machine.view().stage, "maintenance");
  ok(!machine.installation?.kernelArgs?.includes("jointoken"));
});
