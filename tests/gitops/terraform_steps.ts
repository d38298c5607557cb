// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Replays the API calls of Omni's Terraform provider. Terraform works on independent resources in
 * parallel, and a plan settles only if a read returns exactly what was written.
 *
 * @module
 */

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { retryOnConflict } from "../../lib/base/retry.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { type Content, draftOf, findResource, newMetadata } from "../../lib/cosi/typed.ts";
import { Identity, User } from "../../resources/auth/accounts.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { KubernetesHealthCheck } from "../../resources/kubernetes/health_check.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import * as label from "../../resources/labels.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import type { Site } from "./site.ts";
import { unprotect } from "../support/unprotect.ts";

const OF_CLUSTER = { [label.LABEL_CLUSTER]: CLUSTER };
const ROLES = {
  "control-planes": label.LABEL_CONTROL_PLANE_ROLE,
  workers: label.LABEL_WORKER_ROLE,
};
const EMAIL = "dana@example.org";
const JOB = "kind: Job\nspec: {template: {spec: {containers: [{name: c, image: check}]}}}\n";

function managed<T extends ResourceType>(type: T, id: string, content: Content<T>): ResourceDraft {
  const annotations = {
    ...content.annotations,
    "omni.sidero.dev/managed-by-gitops-tools": "Terraform",
  };
  return draftOf(type, newMetadata(type, id), { ...content, annotations });
}

/** The resources of a Terraform configuration, by their depth in its dependency graph. */
function levelsOf({ plane, worker }: Site, revision: number): ResourceDraft[][] {
  const sets = Object.entries(ROLES).map(([name, role]) => ({
    id: `${CLUSTER}-${name}`,
    labels: { ...OF_CLUSTER, [role]: "" },
    machine: name === "workers" ? worker.uuid : plane.uuid,
  }));
  const named = (name: string) => ({ labels: OF_CLUSTER, annotations: { name } });
  const spec = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1", features: {} };
  const backupConfiguration = { enabled: true, interval: { seconds: BigInt(revision * 43_200) } };
  return [
    [managed(Cluster, CLUSTER, { spec: { ...spec, backupConfiguration } })],
    [
      ...sets.map(({ id, labels }) =>
        managed(MachineSet, id, {
          labels,
          spec: { updateStrategy: 1, deleteStrategy: revision - 1 },
        })
      ),
      managed(ConfigPatch, `400-${CLUSTER}-labels`, {
        ...named("labels"),
        spec: {
          data: `# kept as written\r\nmachine:   {nodeLabels: {revision: '${revision}'}}\n\n`,
        },
      }),
      managed(ExtensionsConfiguration, `schematic-${CLUSTER}`, {
        labels: OF_CLUSTER,
        spec: { extensions: ["siderolabs/iscsi-tools"] },
      }),
      managed(KubernetesManifestGroup, `200-${CLUSTER}-settings`, {
        ...named("settings"),
        spec: {
          mode: 1,
          data: `{apiVersion: v1, kind: ConfigMap, metadata: {name: tf}, data: {r: "${revision}"}}`,
        },
      }),
      managed(KubernetesHealthCheck, "storage", {
        labels: OF_CLUSTER,
        spec: { job: JOB, interval: { seconds: BigInt(revision * 30) } },
      }),
    ],
    sets.map(({ id, labels, machine }) =>
      managed(MachineSetNode, machine, {
        labels: { ...labels, [label.LABEL_MACHINE_SET]: id },
        spec: {},
      })
    ),
  ];
}

async function assertSettled(site: Site, revision: number): Promise<void> {
  await site.until(
    "the machines and the cluster have the revision",
    () =>
      [site.plane, site.worker].every(({ disk }) =>
        disk.config?.includes(`revision: "${revision}"`)
      ) &&
      objectText(site, "ConfigMap/default/tf").includes(`"r":"${revision}"`),
  );
  await site.settle();
  const contentOf = ({ metadata: { id, labels, annotations }, protoSpec }: ResourceDraft) =>
    [id, { ...labels }, { ...annotations }, protoSpec.toHex()] as const;
  for (const draft of levelsOf(site, revision).flat()) {
    deepStrictEqual(contentOf(await site.admin.state.get(draft.metadata)), contentOf(draft));
  }
}

/** A Kubernetes object of the emulated cluster as JSON; empty if it does not exist. */
export function objectText({ world }: Site, key: string): string {
  const [[, cluster] = []] = world.clusters();
  return JSON.stringify(cluster?.objects.all.get(key)) ?? "";
}

async function roleOf({ admin: { state } }: Site): Promise<string | undefined> {
  const identity = await findResource(state, Identity, EMAIL);
  return identity && (await findResource(state, User, identity.spec.userId))?.spec.role;
}

/** The first `terraform apply`. */
export async function createWithTerraform(site: Site): Promise<void> {
  const { state, management } = site.admin;
  for (const level of levelsOf(site, 1)) await Promise.all(level.map((each) => state.create(each)));
  await management.createUser({ email: EMAIL, role: "Reader" });
  await assertSettled(site, 1);
  strictEqual(await roleOf(site), "Reader");
}

/** A `terraform apply` that changes resources in place. */
export async function updateWithTerraform(site: Site): Promise<void> {
  const { state, management } = site.admin;
  const update = ({ metadata: ref, protoSpec }: ResourceDraft) =>
    retryOnConflict(async () => {
      const { metadata } = await state.get(ref);
      await state.update({ metadata, protoSpec, yamlSpec: "" }, { expectedPhase: "running" });
    });
  for (const level of levelsOf(site, 2).slice(0, -1)) await Promise.all(level.map(update));
  await management.updateUser({ email: EMAIL, role: "Operator" });
  await assertSettled(site, 2);
  strictEqual(await roleOf(site), "Operator");
}

/** `terraform destroy`: in the worst order, the control plane goes before the worker and manifests. */
export async function destroyWithTerraform(site: Site): Promise<void> {
  const { state, management } = site.admin;
  const [clusters = [], middle = [], nodes = []] = levelsOf(site, 2);
  const isSet = ({ metadata }: ResourceDraft) => metadata.type === MachineSet.type;
  const destroy = async (drafts: readonly ResourceDraft[]) => {
    const pending = new Set(drafts.map(({ metadata }) => metadata));
    const calls = Promise.all([...pending].map(async (ref) => {
      await state.teardownAndDestroy(ref);
      await rejects(state.get(ref), { code: "notFound" });
      pending.delete(ref);
    }));
    await Promise.race([calls, site.until("the deletions end", () => pending.size === 0)]);
    await calls;
  };
  await unprotect(state, CLUSTER);
  await destroy(nodes.slice(0, 1));
  ok(await state.get(refOf(MachineSet, `${CLUSTER}-control-planes`)));
  await destroy([...nodes.slice(1), ...middle.filter((each) => !isSet(each))]);
  await destroy(middle.filter(isSet));
  await destroy(clusters);
  await management.destroyUser({ email: EMAIL });
  strictEqual(await roleOf(site), undefined);
  deepStrictEqual(await state.list(ClusterMachine), []);
  await site.until(
    "both machines are wiped",
    () => !site.plane.disk.config && !site.worker.disk.config,
  );
}
