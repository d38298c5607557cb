// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the stored resources that a cluster template is compared with. @module */

import { fromBinary, type Message } from "@bufbuild/protobuf";
import type { Awaitable } from "../../lib/base/awaitable.ts";
import { codeOf } from "../../lib/base/errors.ts";
import {
  type Kind,
  type Metadata,
  type Ref,
  refOf,
  type Resource,
  type ResourceType,
} from "../../lib/cosi/resource.ts";
import type { ResourceDraft, Selection } from "../../lib/cosi/state/state.ts";
import { selectionOf } from "../../lib/cosi/typed.ts";
import { Cluster } from "../cluster/cluster.ts";
import { ClusterTemplateRecord } from "../cluster/handover.ts";
import { MachineSet, MachineSetNode } from "../cluster/machine_set.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { KubernetesHealthCheck } from "../kubernetes/health_check.ts";
import { KubernetesManifestGroup } from "../kubernetes/manifests.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../labels.ts";
import { MachineInstallDiskConfig } from "../machine/installation.ts";
import { ExtensionsConfiguration } from "../talos/extensions.ts";
import { KernelArgs } from "../talos/kernel_args.ts";
import { specOf } from "../text/print.ts";
import type { Decompress } from "../yaml_spec.ts";
import { ClusterConfigVersionContract } from "../cluster/contract.ts";

/** The types that belong to a machine, and outlive its membership in a cluster. */
export const MACHINE_TYPES: readonly ResourceType[] = [MachineInstallDiskConfig, KernelArgs];

/** The types that have a cluster label. */
const LABELLED: readonly ResourceType[] = [
  ExtensionsConfiguration,
  ConfigPatch,
  KubernetesManifestGroup,
  KubernetesHealthCheck,
  MachineSet,
  MachineSetNode,
];

/** The types that a sync writes, in the order in which it creates them. */
export const TEMPLATE_TYPES: readonly ResourceType[] = [
  ClusterConfigVersionContract,
  Cluster,
  ClusterTemplateRecord,
  ...MACHINE_TYPES,
  ...LABELLED,
];

/** More resources of a type are read with one list, because signing a request takes a millisecond. */
const MAX_SINGLE_READS = 64;

/** A stored resource. Its `spec` is decoded and decompressed. */
export interface StoredResource extends ResourceDraft {
  readonly spec: Message;
}

/** The part of a state that a comparison needs. A browser implements it too. */
export interface ResourceReader {
  get(ref: Ref): Promise<ResourceDraft>;
  list(kind: Kind, selection?: Selection): Promise<readonly ResourceDraft[]>;
}

/** Stored resources by {@linkcode keyOf}. */
export type Existing = ReadonlyMap<string, StoredResource>;

/** Identifies a resource. All types of a template are in one namespace. */
export function keyOf({ type, id }: Pick<Ref, "type" | "id">): string {
  return `${type}/${id}`;
}

/** The declaration of a type that a sync writes. */
export function typeOf({ type }: Pick<Ref, "type">): ResourceType {
  const found = TEMPLATE_TYPES.find((each) => each.type === type);
  if (found === undefined) throw new Error(`A template has no resources of type ${type}`);
  return found;
}

/** The existing resources of one type. */
export function ofType<T extends ResourceType>(existing: Existing, type: T): Resource<T>[] {
  const all: Resource<ResourceType>[] = [...existing.values()];
  return all.filter(({ metadata }) => metadata.type === type.type) as Resource<T>[];
}

/** The machine of a patch that follows it into any cluster, such as one made while it was free. */
export function machineOfPatch({ type, labels }: Metadata): string | undefined {
  return type === ConfigPatch.type && !(LABEL_CLUSTER in labels)
    ? labels[LABEL_MACHINE]
    : undefined;
}

/** `omnictl` compresses large patches and manifests. A remote state sends their text as YAML. */
function storedOf(raw: ResourceDraft, decompress: Decompress | undefined): StoredResource {
  const { metadata, protoSpec } = raw;
  const spec: Message & { compressedData?: Uint8Array } = fromBinary(
    typeOf(metadata).schema,
    protoSpec,
  );
  const stored = { metadata, protoSpec, yamlSpec: "", spec };
  if (!spec.compressedData?.length) return stored;
  const data = decompress === undefined
    ? (specOf(raw) as { readonly data?: string } | null)?.data
    : new TextDecoder("utf-8", { ignoreBOM: true }).decode(decompress(spec.compressedData));
  const plain = { ...spec, data, compressedData: new Uint8Array() };
  return data ? { ...stored, spec: plain } : stored;
}

/**
 * Reads the resources of a cluster, any others that have the ID of one of `resources`, and the
 * members' own patches that the last synced template had.
 *
 * @param decompress Needed only for a state in the same process.
 */
export async function readExisting(
  state: ResourceReader,
  { cluster, resources: given = [] }: {
    readonly cluster: string;
    readonly resources?: Awaitable<readonly ResourceDraft[]>;
  },
  decompress?: Decompress,
): Promise<Existing> {
  const existing = new Map<string, StoredResource>();
  const add = (raw: ResourceDraft) =>
    void existing.set(keyOf(raw.metadata), storedOf(raw, decompress));
  const read = (ref: Ref, ...absent: readonly string[]) =>
    state.get(ref).then((raw) => [raw], (error) => {
      if (!absent.includes(codeOf(error) ?? "")) throw error;
      return [];
    });
  const selection = selectionOf({ [LABEL_CLUSTER]: cluster });
  // The replies are added in the order of the requests, which is the order of a plan.
  const [resources, ...first] = await Promise.all([
    given,
    ...LABELLED.map((type) => state.list(type, selection)),
    ...[Cluster, ClusterConfigVersionContract, ClusterTemplateRecord].map((type) =>
      read(refOf(type, cluster), "notFound")
    ),
  ]);
  first.flat().forEach(add);
  const wanted: Ref[] = [
    ...resources.map(({ metadata }) => metadata),
    ...ofType(existing, MachineSetNode).flatMap(({ metadata: { id } }) =>
      MACHINE_TYPES.map((type) => refOf(type, id))
    ),
  ];
  const asked = new Set([...existing.keys(), ...wanted.map(keyOf)]);
  const recorded = ofType(existing, ClusterTemplateRecord).flatMap(({ spec }) => spec.entries)
    .filter((entry) => entry.type === ConfigPatch.type && !asked.has(keyOf(entry)))
    .map(({ id }) => refOf(ConfigPatch, id));
  const members = new Set(ofType(existing, MachineSetNode).map(({ metadata }) => metadata.id));
  const unread = [...new Map([...wanted, ...recorded].map((ref) => [keyOf(ref), ref])).values()]
    .filter((ref) => !existing.has(keyOf(ref)));
  // A role on one cluster cannot read other resources. Creating one that exists is refused.
  const readAll = async ([type, refs]: [string, Ref[]]): Promise<ResourceDraft[]> => {
    if (refs.length <= MAX_SINGLE_READS) {
      return (await Promise.all(refs.map((ref) => read(ref, "notFound", "permissionDenied"))))
        .flat();
    }
    const ids = new Set(refs.map(({ id }) => id));
    const all = await state.list(typeOf({ type })).catch((error) => {
      if (codeOf(error) === "permissionDenied") return [];
      throw error;
    });
    return all.filter(({ metadata }) => ids.has(metadata.id));
  };
  (await Promise.all([...Map.groupBy(unread, ({ type }) => type)].map(readAll))).flat().forEach(
    add,
  );
  for (const key of recorded.map(keyOf)) {
    const stored = existing.get(key);
    if (stored && !members.has(machineOfPatch(stored.metadata) ?? "")) existing.delete(key);
  }
  return existing;
}
