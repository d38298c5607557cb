// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Predicts the effects of accepting, power-cycling, powering off or destroying a provider's machines,
 * of replacing a machine, of changing a manifest group, and of deleting a cluster that has backups.
 *
 * @module
 */

import { refOf, type Resource, type ResourceType } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, selectionOf } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import {
  InfraMachineConfigSpec_AcceptanceStatus as Acceptance,
  KubernetesManifestGroupSpec_Mode as Mode,
} from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdBackup } from "../../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ConfigSecret,
  listedSecrets,
  secretNameOf,
} from "../../../resources/config/config_secret.ts";
import {
  isDryRun,
  KubernetesManifestGroup,
  type ManifestGroup,
  withoutPosition,
} from "../../../resources/kubernetes/manifests.ts";
import { ANNOTATION_REPLACE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { InfraMachineConfig } from "../../../resources/provider/infra_machine.ts";
import { MachineRequest, MachineRequestSet } from "../../../resources/provider/machine_request.ts";
import { changesToTypes, counted, type Effect, type PreviewContext } from "./context.ts";

/** Returns the effects of one change; `false` entries are effects that do not apply. */
type Rule<T extends ResourceType> = (
  from: Resource<T> | undefined,
  to: Resource<T> | undefined,
  context: PreviewContext,
) => (Pick<Effect, "text" | "weight"> | false)[];

function loss(text: string): Pick<Effect, "text" | "weight"> {
  return { text, weight: Weight.DATA_LOSS };
}

function outage(text: string): Pick<Effect, "text" | "weight"> {
  return { text, weight: Weight.REBOOTS };
}

const ofStaticMachine: Rule<typeof InfraMachineConfig> = (from, to, { before }) => {
  if (to === undefined) return [];
  const [wasOpen, isOpen] = [from, to].map((each) =>
    each?.spec.acceptanceStatus === Acceptance.ACCEPTED && !each.spec.cordoned
  );
  const isFree = before.peek(refOf(ClusterMachine, to.metadata.id)) === undefined;
  const isAsked = (field: "requestedRebootId" | "powerOffRequestId"): boolean =>
    to.spec[field] !== "" && to.spec[field] !== from?.spec[field];
  return [
    isFree && isOpen === true && !wasOpen &&
    loss("The provider wipes all disks, unless it has already done so."),
    isAsked("requestedRebootId") &&
    outage("The provider power-cycles the machine, without a drain or a check of etcd's quorum."),
    isAsked("powerOffRequestId") && outage("The provider keeps the machine powered off."),
  ];
};

const ofPool: Rule<typeof MachineRequestSet> = (from, to) => {
  const length = (from?.spec.machineCount ?? 0) - (to?.spec.machineCount ?? 0);
  return [
    length > 0 &&
    loss(`The provider destroys up to ${counted({ length })} of ${from?.metadata.id}.`),
  ];
};

const ofRequest: Rule<typeof MachineRequest> = (from, to) => [
  from !== undefined && to === undefined &&
  loss(`The provider destroys the machine of ${from.metadata.id}.`),
];

const ofNode: Rule<typeof MachineSetNode> = (from, to) => {
  const [was, is] = [from, to].map((each) => each?.metadata.annotations[ANNOTATION_REPLACE]);
  return [
    is !== undefined && is !== was &&
    loss("Installs a successor, then drains and wipes the machine that it replaces."),
  ];
};

/** A template puts the position of a manifest into its ID, so an insertion renames later groups. */
function findRenumbered(
  { metadata: { id, labels } }: ManifestGroup,
  { after }: PreviewContext,
): ManifestGroup | undefined {
  return listResources(after, KubernetesManifestGroup, {
    [LABEL_CLUSTER]: labels[LABEL_CLUSTER] ?? "",
  }).find(({ metadata }) =>
    metadata.phase === "running" && withoutPosition(metadata.id) === withoutPosition(id)
  );
}

function applying({ metadata }: ManifestGroup): Pick<Effect, "text" | "weight"> {
  return { text: `Applies the objects of ${metadata.id} to Kubernetes.`, weight: Weight.RESTART };
}

/** `pruning.ts` names the objects that a changed group deletes. */
const ofManifests: Rule<typeof KubernetesManifestGroup> = (from, to, context) => {
  const group = to ?? from;
  if (group === undefined || isDryRun(group)) return [];
  if (to !== undefined) return [applying(to)];
  return [
    group.spec.mode !== Mode.ONE_TIME && findRenumbered(group, context) === undefined &&
    loss(`Deletes the objects of ${group.metadata.id} from Kubernetes.`),
  ];
};

const ofSecret: Rule<typeof ConfigSecret> = (_from, to, { after }) => {
  if (to?.metadata.labels[LABEL_CLUSTER] === undefined) return [];
  return listResources(after, KubernetesManifestGroup, to.metadata.labels).map((group) =>
    listedSecrets(group.metadata).includes(secretNameOf(to.metadata)) &&
    group.spec.mode !== Mode.ONE_TIME && !isDryRun(group) && applying(group)
  );
};

const ofCluster: Rule<typeof Cluster> = (from, to, { before }) => {
  if (from === undefined || to !== undefined) return [];
  const backups = before.snapshot(EtcdBackup, selectionOf({ [LABEL_CLUSTER]: from.metadata.id }));
  return [
    backups.length > 0 && {
      text:
        `The key for ${counted(backups, "etcd backup")} of ${from.metadata.id} is deleted after ` +
        "etcdBackup.keepAfterDeletion (30 days by default). Only a recovery key opens a backup after that.",
    },
  ];
};

/**
 * Predicts the effects of provider requests, replacements and manifest groups, grouping machines by
 * effect.
 */
export async function predictRequestEffects(context: PreviewContext): Promise<Effect[]> {
  const predicted = new Map<string, Effect & { readonly machines: string[] }>();
  const add = async <T extends ResourceType>(type: T, rule: Rule<T>, id?: "machine") => {
    for (const { ref } of changesToTypes(context, type)) {
      await context.pause();
      const [from, to] = [context.before, context.after].map((state) =>
        peekResource(state, type, ref.id)
      );
      for (const words of rule(from, to, context).filter((each) => each !== false)) {
        const effect = predicted.get(words.text) ?? { ...words, ref, machines: [] as string[] };
        if (id === "machine") effect.machines.push(ref.id);
        predicted.set(words.text, effect);
      }
    }
  };
  await add(InfraMachineConfig, ofStaticMachine, "machine");
  await add(MachineSetNode, ofNode, "machine");
  await add(Cluster, ofCluster);
  await add(MachineRequestSet, ofPool);
  await add(MachineRequest, ofRequest);
  await add(KubernetesManifestGroup, ofManifests);
  await add(ConfigSecret, ofSecret);
  return [...predicted.values()];
}
