// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The state of the "Create cluster" form. It consists of the documents of a cluster template, so an
 * imported template keeps the fields for which the form has no control. The form, a sync and
 * `ctl cluster create` therefore write the same resources, patches first.
 *
 * @module
 */

import { extensionNames } from "../../../resources/talos/upgrade_rules.ts";
import { DEFAULT_WORKERS_NAME } from "../../../resources/templates/ids.ts";
import type {
  ClusterDocument,
  MachineDocument,
  SetDocument,
  TemplateDocument,
} from "../../../resources/templates/model.ts";
import { parseLabels } from "../../core/operations/write_plans.ts";
import { parseDurationField } from "../cluster/duration_field.ts";
import {
  DEFAULT_NETWORK,
  networkPatchesOf,
  type NetworkSettings,
  subnetProblemsOf,
} from "./network_patches.ts";

/** A machine set. An optional set is left out while it has neither machines nor patches. */
export type DraftSet = SetDocument & { readonly isOptional?: boolean };

/** The form's state. A typed text replaces the cluster's field once the user has edited it. */
export interface ClusterDraft {
  readonly cluster: ClusterDocument;
  readonly sets: readonly DraftSet[];
  /** May include machines that are in no set any more; a template leaves those out. */
  readonly machines: readonly MachineDocument[];
  readonly network: NetworkSettings;
  readonly typed: {
    readonly labels?: string;
    readonly extensions?: string;
    readonly backupInterval?: string;
  };
}

/** The props of a part of the form. */
export interface DraftProps {
  readonly draft: ClusterDraft;
  onChange(draft: ClusterDraft): void;
}

/** The versions that the form shows, without `v`, and the minor version of the Talos release. */
export interface Versions {
  readonly talos: string;
  readonly kubernetes: string;
  readonly minor: number;
}

/** The form before any input. */
export const EMPTY_DRAFT: ClusterDraft = {
  cluster: { kind: "Cluster" },
  sets: [{ kind: "ControlPlane" }, { kind: "Workers", isOptional: true }],
  machines: [],
  network: DEFAULT_NETWORK,
  typed: {},
};

/** Changes fields of the Cluster document. */
export function withCluster(draft: ClusterDraft, fields: Partial<ClusterDocument>): ClusterDraft {
  return { ...draft, cluster: { ...draft.cluster, ...fields } };
}

/** Changes fields of a set. */
export function withSet(draft: ClusterDraft, at: number, fields: Partial<DraftSet>): ClusterDraft {
  const sets = draft.sets.map((set, index) => index === at ? { ...set, ...fields } : set);
  return { ...draft, sets };
}

/** Changes fields of a machine's document, which is added if necessary. */
export function withMachine(
  draft: ClusterDraft,
  name: string,
  fields: Partial<MachineDocument>,
): ClusterDraft {
  const own = draft.machines.find((machine) => machine.name === name);
  const changed: MachineDocument = { kind: "Machine", name, ...own, ...fields };
  const machines = own === undefined
    ? [...draft.machines, changed]
    : draft.machines.map((machine) => machine === own ? changed : machine);
  return { ...draft, machines };
}

/** Moves machines to the set at an index; with -1, out of the cluster. */
export function withMembers(draft: ClusterDraft, ids: readonly string[], at: number): ClusterDraft {
  const moved = new Set(ids);
  const sets = draft.sets.map((set, index) => {
    const others = set.machines?.filter((id) => !moved.has(id)) ?? [];
    return { ...set, machines: index === at ? [...others, ...ids] : others };
  });
  return { ...draft, sets };
}

/** The index of each listed machine's set. */
export function membersOf({ sets }: ClusterDraft): Map<string, number> {
  return new Map(sets.flatMap(({ machines = [] }, at) => machines.map((id) => [id, at] as const)));
}

/** The documents of the machines that are in a set. */
export function listedMachinesOf(draft: ClusterDraft): MachineDocument[] {
  const members = membersOf(draft);
  return draft.machines.filter(({ name = "" }) => members.has(name));
}

/** The name of a set in the form. */
export function titleOfSet({ kind, name }: SetDocument): string {
  if (kind === "ControlPlane") return "Control planes";
  return name && name !== DEFAULT_WORKERS_NAME ? `Workers ${name}` : "Workers";
}

/** The number of machines of all sets of a kind; `Infinity` if one takes a whole class. */
export function sizeOf({ sets }: ClusterDraft, kind: SetDocument["kind"]): number {
  return sets.filter((set) => set.kind === kind).reduce((sum, { machineClass, machines = [] }) => {
    const size = machineClass === undefined ? machines.length : machineClass.size ?? 0;
    return sum + (size === "unlimited" ? Infinity : size);
  }, 0);
}

/** The errors of the typed fields. */
export function fieldErrorsOf({ typed, network }: ClusterDraft) {
  const labels = parseLabels(typed.labels ?? "");
  return {
    ...subnetProblemsOf(network),
    labels: typeof labels === "string" ? labels : undefined,
    backupInterval: parseDurationField(typed.backupInterval ?? "").error || undefined,
  };
}

/** The extensions of the whole cluster. */
export function extensionsOf({ cluster, typed }: ClusterDraft): readonly string[] | undefined {
  if (typed.extensions === undefined) return cluster.systemExtensions;
  const names = extensionNames(typed.extensions.split(/[\s,;]+/));
  return names.length === 0 ? undefined : names;
}

function clusterDocumentOf(draft: ClusterDraft, versions: Versions): ClusterDocument {
  const { cluster: { kind, name = "", patches = [], ...cluster }, typed, network } = draft;
  const labels = typed.labels === undefined ? cluster.labels : parseLabels(typed.labels);
  const backups = typed.backupInterval !== undefined &&
    {
      backupConfiguration: { interval: parseDurationField(typed.backupInterval).word || undefined },
    };
  const { talos: _talos, kubernetes: { version: _version, ...kubernetes } = {}, ...rest } = cluster;
  return {
    kind,
    name: name.trim(),
    talos: { version: `v${versions.talos}` },
    kubernetes: { version: `v${versions.kubernetes}`, ...kubernetes },
    ...rest,
    labels: typeof labels === "string" ? undefined : labels,
    features: { ...cluster.features, ...backups },
    systemExtensions: extensionsOf(draft),
    patches: [...networkPatchesOf(network, versions.minor).cluster, ...patches],
  };
}

/** The template that the form describes. It is complete only without {@linkcode fieldErrorsOf}. */
export function documentsOf(draft: ClusterDraft, versions: Versions): TemplateDocument[] {
  const { controlPlane } = networkPatchesOf(draft.network, versions.minor);
  const sets = draft.sets.flatMap(({ isOptional, ...set }): SetDocument[] => {
    const { kind, name, machines = [], machineClass, patches = [] } = set;
    if (kind === "ControlPlane") return [{ ...set, patches: [...controlPlane, ...patches] }];
    const isEmpty = machines.length + patches.length === 0 && machineClass === undefined;
    return isOptional && isEmpty ? [] : [{ ...set, name: name?.trim() || undefined }];
  });
  return [clusterDocumentOf(draft, versions), ...sets, ...listedMachinesOf(draft)];
}
