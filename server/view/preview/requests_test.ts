// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { refOf, type ResourceType } from "../../../lib/cosi/resource.ts";
import type { Content } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { EtcdBackup } from "../../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  KubernetesManifestGroup as Group,
  KubernetesManifestGroupStatus,
} from "../../../resources/kubernetes/manifests.ts";
import {
  ANNOTATION_DRY_RUN,
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { InfraMachineConfig } from "../../../resources/provider/infra_machine.ts";
import { MachineRequest, MachineRequestSet } from "../../../resources/provider/machine_request.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { createOverlay } from "../../api/overlay.ts";
import { createConfigs } from "./configs.ts";
import { forecast } from "./forecast.ts";
import { derive } from "./context.ts";
import type { InstallImageSource } from "../../../controllers/config/install/install_image.ts";

async function wordsOf<T extends ResourceType>(
  type: T,
  from: Content<T>,
  to?: Content<T>,
  prepare?: (before: ReturnType<typeof createOverlay>) => void,
  id = "x",
) {
  const before = createOverlay({ peek: () => undefined, snapshot: () => [] });
  const [after, ref] = [createOverlay(before), refOf(type, id)];
  derive(before, type, ref.id, from);
  prepare?.(before);
  if (to === undefined) after.remove(ref);
  else derive(after, type, ref.id, to);
  const filteredView = { has: () => true, look: () => "missing" as const };
  const context = {
    before,
    after,
    filteredView,
    made: [{ index: 0, ref }],
    nowMs: 0,
    pause: async () => {},
  };
  const { actions } = await forecast(
    context,
    createConfigs({ installImages: {} as InstallImageSource, patchText: ({ spec }) => spec.data }),
    {} as TalosApi,
  );
  return actions.map(({ weight, text }) => `${Weight[weight]} ${text}`).join("\n");
}

Deno.test("forecast() predicts the machines that a provider would wipe, restart or destroy", async () => {
  const spec = { acceptanceStatus: 1, requestedRebootId: "a" };
  const backFrom = (other: object) =>
    wordsOf(InfraMachineConfig, { spec: { ...spec, ...other } }, { spec });
  match(await backFrom({ cordoned: true }), /^DATA_LOSS .*wipes all disks.*$/);
  match(await backFrom({ acceptanceStatus: 2 }), /^DATA_LOSS .*wipes all disks.*$/);
  match(await backFrom({ requestedRebootId: "b" }), /^REBOOTS .*power-cycles the machine.*$/);
  match(await backFrom({ extraKernelArgs: "quiet" }), /^$/);
  const pool = (machineCount: number) => ({ spec: { machineCount } });
  match(await wordsOf(MachineRequestSet, pool(5), pool(3)), /^DATA_LOSS .*up to 2 machines/);
  match(await wordsOf(MachineRequestSet, pool(5)), /^DATA_LOSS .*up to 5 machines/);
  match(await wordsOf(MachineRequestSet, pool(3), pool(5)), /^$/);
  match(await wordsOf(MachineRequest, { spec: {} }), /^DATA_LOSS .*destroys the machine of x/);
});

Deno.test("forecast() predicts that a replaced machine is wiped", async () => {
  const replaced = { spec: {}, annotations: { [ANNOTATION_REPLACE]: "" } };
  match(await wordsOf(MachineSetNode, { spec: {} }, replaced), /^DATA_LOSS .*wipes/);
  match(await wordsOf(MachineSetNode, replaced, { spec: {} }), /^$/);
});

Deno.test("forecast() warns that the backups of a deleted cluster lose their key", async () => {
  const withBackup = (before: ReturnType<typeof createOverlay>) =>
    derive(before, EtcdBackup, "x-1", { spec: {}, labels: { [LABEL_CLUSTER]: "x" } });
  match(await wordsOf(Cluster, { spec: {} }, undefined, withBackup), /key for 1 etcd backup of x/);
  match(await wordsOf(Cluster, { spec: {} }), /^$/);
});

/** Adds the cluster "c", and a status in which a group has applied one object. */
function applied(id: string) {
  return (state: ReturnType<typeof createOverlay>): void => {
    const objects = [{ kind: "Secret", namespace: "a", name: "b", state: "applied" }];
    derive(state, Cluster, "c", { spec: {} });
    derive(state, KubernetesManifestGroupStatus, id, { spec: { objects } });
  };
}

Deno.test("forecast() predicts the deletion of Kubernetes objects", async () => {
  const full = { spec: { mode: 1 } };
  match(await wordsOf(Group, full), /^DATA_LOSS Deletes the objects of x/);
  const emptied = { ...full, labels: { [LABEL_CLUSTER]: "c" } };
  match(
    await wordsOf(Group, emptied, emptied, applied("x")),
    /Deletes from Kubernetes: Secret\/a\/b\./,
  );
  match(await wordsOf(Group, { spec: { mode: 2 } }), /^$/);
  match(await wordsOf(Group, { ...full, annotations: { [ANNOTATION_DRY_RUN]: "" } }), /^$/);
});

Deno.test("forecast() predicts no loss for a manifest group that only moves in its template", async () => {
  const group = (name: string, cluster = "c") => ({
    spec: {
      mode: 1,
      data: `{apiVersion: v1, kind: Secret, metadata: {namespace: a, name: ${name}}}`,
    },
    labels: { [LABEL_CLUSTER]: cluster },
  });
  const replacedBy = (id: string, content: Content<typeof Group>) =>
    wordsOf(
      Group,
      group("b"),
      undefined,
      (state) => {
        applied("200-cluster-c-web")(state);
        derive(state, Group, id, content);
      },
      "200-cluster-c-web",
    );
  match(await replacedBy("201-cluster-c-web", group("b")), /^$/);
  match(
    await replacedBy("201-cluster-c-web", group("c")),
    /^NOTHING Deletes from .* Secret\/a\/b\.$/,
  );
  match(await replacedBy("201-cluster-c-db", group("b")), /^DATA_LOSS/);
  match(await replacedBy("201-cluster-c-web", group("a", "other")), /^DATA_LOSS/);
});

Deno.test("a plan lists the destroyed machines of two sets of the same size", async () => {
  const words = await wordsOf(Cluster, { spec: {} }, undefined, (before) => {
    for (const id of ["a", "b"]) {
      const labels = { [LABEL_CLUSTER]: "x", [LABEL_MACHINE_SET]: id };
      for (const type of [MachineSet, MachineSetNode, ClusterMachine]) {
        derive(before, type, id, { spec: {}, labels });
      }
      derive(before, MachineStatus, id, { spec: {}, labels: { [LABEL_MACHINE_REQUEST_SET]: id } });
    }
  });
  match(words, /destroys 1 machine of a\..*destroys 1 machine of b\./s);
});
