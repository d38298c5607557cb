// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes an existing cluster as a template whose sync would change nothing. @module */

import { type Duration, durationMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../lib/base/errors.ts";
import type { Metadata, Resource, ResourceType } from "../../lib/cosi/resource.ts";
import { printDuration } from "../../lib/lang/duration.ts";
import {
  KubernetesManifestGroupSpec_Mode as Mode,
  MachineSetSpec_MachineAllocation_Type as AllocationType,
  MachineSetSpec_UpdateStrategy as StrategyType,
  type MachineSetSpec_UpdateStrategyConfig as StrategyConfig,
} from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../cluster/machine_set.ts";
import { SETTINGS } from "../cluster/settings.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { KubernetesHealthCheck } from "../kubernetes/health_check.ts";
import { KubernetesManifestGroup } from "../kubernetes/manifests.ts";
import {
  ANNOTATION_FROM_TEMPLATE,
  ANNOTATION_IMAGE_SOURCES,
  ANNOTATION_LEAVE_FIRST,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_DISABLED,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../labels.ts";
import { MachineInstallDiskConfig } from "../machine/installation.ts";
import { ExtensionsConfiguration } from "../talos/extensions.ts";
import { KernelArgs } from "../talos/kernel_args.ts";
import { installDiskOf } from "../../talos/config/patch/forbidden.ts";
import { type Existing, keyOf, machineOfPatch, ofType, typeOf } from "./existing.ts";
import {
  DEFAULT_WORKERS_NAME,
  FIRST_CLUSTER_WEIGHT,
  hasGeneratedId,
  INSTALL_DISK_NAME,
  NAME_ANNOTATION,
  RESERVED_PREFIX,
  setIdOf,
  targetOf,
  unweightedIdOf,
  weightedIdOf,
} from "./ids.ts";
import { pick } from "./merge.ts";
import type {
  ClusterDocument,
  Described,
  MachineDocument,
  Pairs,
  SetDocument,
  SharedFields,
  Strategy,
  TemplateDocument,
} from "./model.ts";
import { isHandMade, storedRecord, type TemplateRecord } from "./record.ts";
import { installDiskPatchOf } from "./specs.ts";
import { REMOVAL_ANNOTATIONS } from "../cluster/node_removal.ts";
import { ClusterConfigVersionContract, contractIn } from "../cluster/contract.ts";

/** A template, and the resources of the cluster that a template cannot describe. */
export interface ExportedTemplate {
  readonly documents: readonly TemplateDocument[];
  readonly skipped: readonly { readonly name: string; readonly reason: string }[];
  /** The IDs of exported patches that are disabled. A new cluster would have them enabled. */
  readonly disabled: readonly string[];
}

/** Options of an export. */
export interface ExportOptions {
  /** Also exports the kernel arguments that no template has set. */
  readonly includeKernelArgs?: boolean | undefined;
}

/** The annotations of running operations, which a template must not repeat. */
const TRANSIENT = [
  ANNOTATION_IMAGE_SOURCES,
  ANNOTATION_LEAVE_FIRST,
  ...REMOVAL_ANNOTATIONS,
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  SETTINGS.upgradeAttempt.key,
];

function describedOf({ labels, annotations }: Metadata, ...omitted: readonly string[]): Described {
  const isOfUser = (key: string) => !key.startsWith(RESERVED_PREFIX);
  return {
    labels: pick(labels, isOfUser),
    annotations: pick(
      annotations,
      (key) => isOfUser(key) && !TRANSIENT.includes(key) && !omitted.includes(key),
    ),
  };
}

function intervalOf(interval: Duration | undefined): string | undefined {
  const ms = interval === undefined ? 0 : durationMs(interval);
  return ms > 0 ? printDuration(ms / 1000) : undefined;
}

function strategyOf(type: StrategyType, usual: StrategyType, config?: StrategyConfig): Strategy {
  return {
    type: type === usual ? undefined : type === StrategyType.Rolling ? "Rolling" : "Unset",
    rolling: config?.rolling && { maxParallelism: config.rolling.maxParallelism },
  };
}

class Exporter {
  /** The resources that no document has taken yet, by key. */
  readonly left = new Map<string, Metadata>();
  readonly disabled: string[] = [];
  readonly #record: TemplateRecord;
  readonly #scope: Pairs;
  readonly #byTarget = new Map<string, Resource<ResourceType>[]>();

  constructor(readonly cluster: string, readonly existing: Existing) {
    this.#record = storedRecord(existing);
    this.#scope = { [LABEL_CLUSTER]: cluster };
    for (const resource of existing.values()) {
      const { type, labels, owner, phase } = resource.metadata;
      const machine = machineOfPatch(resource.metadata);
      if (labels[LABEL_CLUSTER] !== cluster && machine === undefined) continue;
      if (owner !== "" || phase !== "running") continue;
      if (type === MachineSetNode.type || type === Cluster.type) continue;
      this.left.set(keyOf(resource.metadata), resource.metadata);
      const key = keyOf({ type, id: machine ?? targetOf(labels) });
      const group = this.#byTarget.get(key) ?? [];
      this.#byTarget.set(key, group);
      group.push(resource);
    }
  }

  /** The resources of a scope that pass a test, sorted by ID. */
  take<T extends ResourceType>(
    { type }: T,
    scope: Pairs,
    isWanted: (resource: Resource<T>) => boolean = () => true,
  ): Resource<T>[] {
    const all = this.#byTarget.get(keyOf({ type, id: targetOf(scope) })) ?? [];
    return (all as Resource<T>[]).filter((resource) =>
      isWanted(resource) && this.left.delete(keyOf(resource.metadata))
    );
  }

  #find<T extends ResourceType>({ type }: T, id: string): Resource<T> | undefined {
    const found: Resource<ResourceType> | undefined = this.existing.get(keyOf({ type, id }));
    return found as Resource<T> | undefined;
  }

  /** A sync would delete such a resource if the export left it out. */
  #isOfTemplate(metadata: Metadata): boolean {
    return !isHandMade(metadata, this.#record);
  }

  #sharedOf(scope: Pairs): SharedFields {
    // The lists of one scope add up, whatever their IDs.
    const lists = this.take(ExtensionsConfiguration, scope).map(({ spec }) => spec.extensions);
    const patches = this.take(
      ConfigPatch,
      scope,
      ({ metadata, spec }) =>
        (!(LABEL_DISABLED in metadata.labels) || this.#isOfTemplate(metadata)) &&
        (!(LABEL_MACHINE in metadata.labels) || machineOfPatch(metadata) !== undefined) &&
        spec.data.trim() !== "",
    );
    for (const { metadata: { id, labels } } of patches) {
      if (LABEL_DISABLED in labels) this.disabled.push(id);
    }
    return {
      systemExtensions: lists.length < 2 ? lists[0] : [...new Set(lists.flat())],
      patches: patches.map(({ metadata, spec }) => ({
        name: metadata.annotations[NAME_ANNOTATION] || undefined,
        idOverride: metadata.id,
        ...describedOf(metadata, NAME_ANNOTATION),
        inline: spec.data,
      })),
    };
  }

  clusterDocument({ metadata, spec }: Resource<typeof Cluster>): ClusterDocument {
    const { features, backupConfiguration: backups } = spec;
    const prefix = unweightedIdOf(this.#scope, "");
    const nameOf = ({ annotations }: Metadata) => annotations[NAME_ANNOTATION] ?? "";
    const byName = Map.groupBy(
      ofType(this.existing, KubernetesManifestGroup),
      (each) => nameOf(each.metadata),
    );
    const groups = this.take(
      KubernetesManifestGroup,
      this.#scope,
      ({ metadata }) =>
        this.#isOfTemplate(metadata) ||
        nameOf(metadata) !== "" && byName.get(nameOf(metadata))?.length === 1,
    );
    return {
      kind: "Cluster",
      name: metadata.id,
      ...describedOf(metadata),
      talos: {
        version: `v${spec.talosVersion}`,
        configContract: contractIn(this.#find(ClusterConfigVersionContract, metadata.id)),
      },
      kubernetes: {
        version: `v${spec.kubernetesVersion}`,
        manifests: groups.map(({ metadata, spec }, index) => ({
          name: metadata.annotations[NAME_ANNOTATION],
          // `omnictl` lacks this field, so it is written only where the position gives another ID.
          idOverride: metadata.id ===
              weightedIdOf(
                FIRST_CLUSTER_WEIGHT + index,
                this.#scope,
                metadata.annotations[NAME_ANNOTATION] ?? "",
              )
            ? undefined
            : metadata.id,
          mode: spec.mode === Mode.FULL ? "full" : "one-time",
          ...describedOf(metadata, NAME_ANNOTATION),
          inline: spec.data,
        })),
        healthchecks: this.take(KubernetesHealthCheck, this.#scope).map(({ metadata, spec }) => ({
          ...hasGeneratedId(metadata)
            ? { name: metadata.id.slice(prefix.length) }
            : { idOverride: metadata.id },
          ...describedOf(metadata),
          interval: intervalOf(spec.interval),
          job: spec.job,
        })),
      },
      features: {
        diskEncryption: features?.diskEncryption || undefined,
        enableWorkloadProxy: features?.enableWorkloadProxy || undefined,
        useEmbeddedDiscoveryService: features?.useEmbeddedDiscoveryService || undefined,
        disablePublicDiscoveryService: features?.disablePublicDiscoveryService || undefined,
        enableNodeAuditSkip: features?.enableNodeAuditSkip || undefined,
        backupConfiguration: {
          interval: intervalOf(backups?.enabled ? backups.interval : undefined),
        },
      },
      ...this.#sharedOf(this.#scope),
    };
  }

  setDocument({ metadata, spec }: Resource<typeof MachineSet>, machines: string[]): SetDocument {
    const isWorkers = !(LABEL_CONTROL_PLANE_ROLE in metadata.labels);
    const name = metadata.id.slice(this.cluster.length + 1);
    const head: SetDocument = {
      kind: isWorkers ? "Workers" : "ControlPlane",
      name: isWorkers && name !== DEFAULT_WORKERS_NAME ? name : undefined,
    };
    if (setIdOf(this.cluster, head) !== metadata.id) {
      const expected = setIdOf(this.cluster, { ...head, name: "NAME" });
      throw new CodedError(
        "failedPrecondition",
        `Cannot export cluster "${this.cluster}": a template would rename machine set ` +
          `"${metadata.id}" to "${expected}", which wipes its machines`,
      );
    }
    const allocation = spec.machineAllocation ?? spec.machineClass;
    const { bootstrapSpec: bootstrap } = spec;
    const { Rolling, Unset } = StrategyType;
    return {
      ...head,
      ...describedOf(metadata),
      machines,
      machineClass: allocation && {
        name: allocation.name,
        size: allocation.allocationType === AllocationType.Unlimited
          ? "unlimited"
          : allocation.machineCount,
      },
      bootstrapSpec: bootstrap &&
        { clusterUUID: bootstrap.clusterUuid, snapshot: bootstrap.snapshot },
      upgradeStrategy: strategyOf(spec.upgradeStrategy, Unset, spec.upgradeStrategyConfig),
      ...isWorkers && {
        updateStrategy: strategyOf(spec.updateStrategy, Rolling, spec.updateStrategyConfig),
        deleteStrategy: strategyOf(spec.deleteStrategy, Unset, spec.deleteStrategyConfig),
      },
      ...this.#sharedOf({ [LABEL_MACHINE_SET]: metadata.id }),
    };
  }

  machineDocument(node: Metadata, { includeKernelArgs }: ExportOptions): MachineDocument {
    const scope = { [LABEL_CLUSTER_MACHINE]: node.id };
    const diskId = weightedIdOf(0, scope, INSTALL_DISK_NAME);
    const [patch] = this.take(
      ConfigPatch,
      scope,
      ({ metadata, spec }) =>
        metadata.id === diskId && hasGeneratedId(metadata) &&
        spec.data === installDiskPatchOf(installDiskOf(spec.data) ?? ""),
    );
    const [args, disk] = [
      this.#find(KernelArgs, node.id),
      this.#find(MachineInstallDiskConfig, node.id),
    ];
    const isManaged = (resource?: Resource<ResourceType>) =>
      ANNOTATION_FROM_TEMPLATE in (resource?.metadata.annotations ?? {});
    return {
      kind: "Machine",
      name: node.id,
      ...describedOf(node),
      locked: ANNOTATION_MACHINE_LOCKED in node.annotations || undefined,
      install: patch === undefined
        ? { diskSelector: isManaged(disk) && disk?.spec.diskSelector || undefined }
        : { disk: installDiskOf(patch.spec.data) },
      kernelArgs: includeKernelArgs || isManaged(args) ? args?.spec.args : undefined,
      ...this.#sharedOf(scope),
    };
  }
}

/** Names each setting of a machine. */
function listSettings(
  { labels, annotations, patches = [], install, ...rest }: MachineDocument,
): string[] {
  const named = {
    "labels": Object.keys(labels ?? {})[0],
    "annotations": Object.keys(annotations ?? {})[0],
    "lock": rest.locked,
    "kernel arguments": rest.kernelArgs,
    "extensions": rest.systemExtensions,
    "install disk": install?.disk ?? install?.diskSelector,
  };
  return [
    ...Object.entries(named).flatMap(([name, value]) => value === undefined ? [] : name),
    ...patches.map(({ idOverride }) => `patch "${idOverride}"`),
  ];
}

function reasonOf({ type, labels }: Metadata): string {
  if (type === KubernetesManifestGroup.type) {
    return `its annotation "${NAME_ANNOTATION}" is absent or not unique`;
  }
  if (type !== ConfigPatch.type) {
    return "it selects no listed machine, set or cluster of the template";
  }
  return LABEL_DISABLED in labels
    ? "it is disabled"
    : "it is empty, or selects no listed machine, set or cluster of the template";
}

/**
 * Converts the resources that `readExisting()` returned to a template.
 *
 * @throws CodedError `notFound` without the cluster; `failedPrecondition` if a template cannot name
 * one of its machine sets.
 */
export function exportTemplate(
  cluster: string,
  existing: Existing,
  options: ExportOptions = {},
): ExportedTemplate {
  const [resource] = ofType(existing, Cluster);
  if (resource === undefined) {
    throw new CodedError("notFound", `Cluster "${cluster}" does not exist`);
  }
  const exporter = new Exporter(cluster, existing);
  const nodes = Map.groupBy(
    ofType(existing, MachineSetNode).map(({ metadata }) => metadata)
      .filter(({ phase }) => phase === "running"),
    ({ labels }) => labels[LABEL_MACHINE_SET],
  );
  const sets = exporter.take(MachineSet, { [LABEL_CLUSTER]: cluster }).map((set) => {
    const hasClass = (set.spec.machineAllocation ?? set.spec.machineClass) !== undefined;
    const members = nodes.get(set.metadata.id) ?? [];
    const [listed, picked] = hasClass ? [[], members] : [members, []];
    return { listed, picked, document: exporter.setDocument(set, listed.map(({ id }) => id)) };
  }).sort((a, b) => Number(a.document.kind === "Workers") - Number(b.document.kind === "Workers"));
  const documents = [
    exporter.clusterDocument(resource),
    ...sets.map(({ document }) => document),
    ...sets.flatMap(({ listed }) => listed).map((node) => exporter.machineDocument(node, options))
      .filter((document) => listSettings(document).length > 0),
  ];
  const disabled = [...exporter.disabled];
  const ofClasses = sets.flatMap(({ picked }) => picked).flatMap((node) => {
    const settings = listSettings(exporter.machineDocument(node, options));
    return settings.length === 0 ? [] : {
      name: `the ${settings.join(" and ")} of machine "${node.id}"`,
      reason: "its machine set has a class, and so lists no machines",
    };
  });
  const skipped = [...exporter.left.values()].map((metadata) => ({
    name: `${typeOf(metadata).display.displayType} "${metadata.id}"`,
    reason: reasonOf(metadata),
  }));
  return { documents, skipped: [...ofClasses, ...skipped], disabled };
}
