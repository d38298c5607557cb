// SPDX-License-Identifier: AGPL-3.0-or-later

/** Translates the documents of a template into resources, in the order of `omnictl`. @module */

import { codeOf } from "../../lib/base/errors.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { type Content as ResourceContent, draftOf, newMetadata } from "../../lib/cosi/typed.ts";
import { compilePatch } from "../../lib/lang/yaml/variables.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../cluster/machine_set.ts";
import { variableSourceProblem } from "../config/assignment_rules.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { listedSecrets } from "../config/config_secret.ts";
import { variableOf, variableSourcesOf } from "../config/machine_assignment.ts";
import { KubernetesHealthCheck } from "../kubernetes/health_check.ts";
import { KubernetesManifestGroup } from "../kubernetes/manifests.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_FROM_TEMPLATE,
  ANNOTATION_INACTIVE,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_SECRETS,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_SYSTEM_PATCH,
  LABEL_WORKER_ROLE,
} from "../labels.ts";
import { MachineInstallDiskConfig } from "../machine/installation.ts";
import { ExtensionsConfiguration } from "../talos/extensions.ts";
import { KernelArgs } from "../talos/kernel_args.ts";
import type { Content } from "./content.ts";
import { checkManifests, checkPatch, checkSecrets } from "./content_checks.ts";
import { faultError, type FaultList, type Location } from "./faults.ts";
import {
  extensionsIdOf,
  FIRST_CLUSTER_WEIGHT,
  INSTALL_DISK_NAME,
  NAME_ANNOTATION,
  setIdOf,
  unweightedIdOf,
  weightedIdOf,
} from "./ids.ts";
import {
  type ClusterDocument,
  type Described,
  isSet,
  type MachineDocument,
  nameOfItem,
  type Pairs,
  type PatchItem,
  type SetDocument,
  type TemplateDocument,
} from "./model.ts";
import type { ParsedTemplate } from "./parse.ts";
import { LEAVE_UNENCRYPTED } from "./sops.ts";
import { clusterSpecOf, durationOf, installDiskPatchOf, setSpecOf } from "./specs.ts";
import { ClusterConfigVersionContract } from "../cluster/contract.ts";

/** A resource of a template, and the line that defines it. */
export interface RenderedResource extends ResourceDraft {
  readonly source: Location;
  /** The annotations that a sync removes even if a user set them, because of `locked: false`. */
  readonly clears?: readonly string[];
  /** A patch whose ID follows from its position. A sync may choose another weight. */
  readonly isPositioned?: boolean;
}

/** The weight of the first item of a list. Patches of one scope apply in the order of weights. */
const WEIGHT = { cluster: FIRST_CLUSTER_WEIGHT, set: 400, machine: 400 };

/** The first weight of a set's patch with variables, which is copied for each machine. */
const COPIED_SET_WEIGHT = 300;

/** Variables and repeated files can make the resources far larger than the template. */
const LIMITS = { resources: 10_000, bytes: 64 << 20 };

const MANAGED = { [ANNOTATION_FROM_TEMPLATE]: "" };

function namedItem(item: PatchItem, scope: Pairs): { labels: Pairs; annotations: Pairs } {
  return {
    labels: { ...scope, ...item.labels },
    annotations: { [NAME_ANNOTATION]: nameOfItem(item), ...item.annotations },
  };
}

/** The item with the annotation that lists the decrypted secrets of its content too. */
function withSecrets<T extends Described>(item: T, { secrets }: Content): T {
  if (!secrets?.size) return item;
  const { annotations = {} } = item;
  const names = [...listedSecrets({ annotations }), ...[...secrets.keys()].sort()].join(",");
  return { ...item, annotations: { ...annotations, [ANNOTATION_SECRETS]: names } };
}

function described({ labels, annotations }: Described, own: Pairs, ownAnnotations: Pairs = {}) {
  return { labels: { ...own, ...labels }, annotations: { ...ownAnnotations, ...annotations } };
}

class Renderer {
  readonly resources: RenderedResource[] = [];
  readonly #faults: FaultList;
  readonly #contents: ReadonlyMap<object, Content>;
  readonly #cluster: ClusterDocument;
  readonly #sets: readonly SetDocument[];
  readonly #setOf: ReadonlyMap<string, SetDocument>;
  readonly #machines: ReadonlyMap<string, readonly MachineDocument[]>;
  /** A template without variables is one of Omni, in which `$(machine:…)` is ordinary text. */
  readonly #hasVariables: boolean;
  /** With a pattern or a pool, the server replaces the references that remain. */
  readonly #hasSources: boolean;
  readonly #referenced = new Set<string>();
  readonly #scope: Pairs;
  readonly #lines = new Map<string, number>();
  #bytes = 0;

  constructor({ documents, faults }: ParsedTemplate, contents: ReadonlyMap<object, Content>) {
    const machines = documents.filter((each) => each.kind === "Machine");
    this.#faults = faults;
    this.#contents = contents;
    this.#cluster = documents.find((each) => each.kind === "Cluster") ?? { kind: "Cluster" };
    this.#sets = documents.filter(isSet);
    this.#setOf = new Map(this.#sets.flatMap((set) => set.machines?.map((id) => [id, set]) ?? []));
    this.#machines = Map.groupBy(machines, ({ name }) => name ?? "");
    this.#hasVariables = machines.some(({ variables }) => variables !== undefined);
    this.#hasSources = variableSourcesOf(this.#cluster, ...this.#sets).size > 0;
    this.#scope = { [LABEL_CLUSTER]: this.#cluster.name ?? "" };
  }

  #add<T extends ResourceType>(
    type: T,
    id: string,
    source: Location,
    { clears, isPositioned, ...content }:
      & ResourceContent<T>
      & Pick<RenderedResource, "clears" | "isPositioned">,
  ): void {
    const draft = draftOf(type, newMetadata(type, id), content);
    const [key, { displayType }] = [`${type.type}/${id}`, type.display];
    const earlier = this.#lines.get(key);
    // Repeated clusters, sets and machines have faults of their own.
    const isReported = [Cluster.type, MachineSet.type, MachineSetNode.type].some((name) =>
      name === type.type
    );
    if (earlier !== undefined && !isReported) {
      this.#faults.add(source, `line ${earlier} already defines the ${displayType} "${id}"`);
    }
    this.#lines.set(key, earlier ?? source.line);
    this.#bytes += draft.protoSpec.length;
    if (this.resources.length >= LIMITS.resources || this.#bytes > LIMITS.bytes) {
      const limit = `${LIMITS.resources} resources or ${LIMITS.bytes >> 20} MiB`;
      throw faultError([{ ...source, message: `the template renders to more than ${limit}` }]);
    }
    this.resources.push({
      ...draft,
      source,
      ...clears && { clears },
      ...isPositioned && { isPositioned },
    });
  }

  #addPatch(item: PatchItem, weight: number, scope: Pairs, content: Content): void {
    const [name, listing] = [nameOfItem(item), withSecrets(item, content)];
    const advice = content.secrets?.size
      ? ` (an encrypted value must be free text, not base64, a duration or an address; ${LEAVE_UNENCRYPTED})`
      : "";
    for (
      const { message, line } of [
        ...checkPatch(content.text, this.#cluster.talos?.version),
        ...checkSecrets(content.text, listing),
      ]
    ) {
      this.#faults.add(
        content.locate(line),
        `patch "${name || item.idOverride}": ${message}${advice}`,
      );
    }
    const id = item.idOverride || weightedIdOf(weight, scope, name);
    const spec = { data: content.text };
    this.#add(ConfigPatch, id, this.#faults.locate(item), {
      spec,
      ...namedItem(listing, scope),
      isPositioned: !item.idOverride,
    });
  }

  #compile({ text }: Content): ReturnType<typeof compilePatch> {
    try {
      return this.#hasVariables || this.#hasSources
        ? compilePatch(text, this.#hasSources)
        : undefined;
    } catch (error) {
      // The check of the patch reports its syntax error.
      if (codeOf(error) === "invalidArgument") return undefined;
      throw error;
    }
  }

  /** Adds a patch once for each machine, if it needs the template's variables; false otherwise. */
  #addCopies(item: PatchItem, weight: number, owner: TemplateDocument, content: Content): boolean {
    const substitute = this.#compile(content);
    if (substitute === undefined) return false;
    const [source, name] = [content.locate(), nameOfItem(item) || item.idOverride];
    const sets = owner.kind === "Cluster" ? this.#sets : isSet(owner) ? [owner] : [];
    const refuse = (message: string) => this.#faults.add(source, `patch "${name}" ${message}`);
    const names = substitute({}).missing;
    for (const variable of names) this.#referenced.add(variable);
    const unassigned = (variables: readonly string[], set: SetDocument | undefined) =>
      variables.filter((variable) => !variableSourcesOf(this.#cluster, set).has(variable));
    const classes = sets.filter(({ machineClass }) => machineClass !== undefined);
    for (const lacking of classes.map((set) => unassigned(names, set).join(", "))) {
      if (lacking) {
        refuse(`needs a pattern or a pool for ${lacking}, because it applies to a machineClass`);
      }
    }
    const isCopied = this.#hasVariables && !classes.some((set) => set === owner);
    if (isCopied && owner.kind !== "Machine" && item.idOverride) {
      refuse("uses variables, so it is copied for each machine and cannot have an idOverride");
      return true;
    }
    const ids = owner.kind === "Machine"
      ? [owner.name ?? ""]
      : sets.flatMap(({ machines = [] }) => machines);
    for (const id of ids) {
      const own = this.#machines.get(id)?.flatMap((each) => Object.entries(each.variables ?? {}));
      const { text, missing } = substitute(Object.fromEntries(own ?? []));
      const lacking = unassigned(missing, this.#setOf.get(id));
      for (const variable of lacking) refuse(`needs the variable "${variable}" of machine ${id}`);
      if (lacking.length > 0 || !isCopied) continue;
      const scope = { ...this.#scope, [LABEL_CLUSTER_MACHINE]: id };
      this.#addPatch(item, weight, scope, { ...content, text, locate: () => source });
    }
    for (const set of isCopied && this.#hasSources ? classes : []) {
      const scope = { ...this.#scope, [LABEL_MACHINE_SET]: setIdOf(this.#cluster.name ?? "", set) };
      this.#addPatch(item, weight, scope, content);
    }
    return isCopied;
  }

  /** Checks the patterns and pools, after all patches have been added. */
  checkSources(): void {
    for (const { annotations = {} } of [this.#cluster, ...this.#sets]) {
      for (const [key, text] of Object.entries(annotations)) {
        const name = variableOf(key);
        const isUnused = name !== undefined && !this.#referenced.has(name);
        const problem = variableSourceProblem(key, text) ??
          (isUnused && `has no effect, because no patch uses $(machine:${name})`);
        if (problem) this.#faults.refuse(annotations, key, `${key} ${problem}`);
      }
    }
  }

  #addPatches(owner: TemplateDocument, scope: Pairs, first: number): void {
    for (const [index, item] of (owner.patches ?? []).entries()) {
      const content = this.#contents.get(item);
      const copiedWeight = (isSet(owner) ? COPIED_SET_WEIGHT : first) + index;
      if (content === undefined || this.#addCopies(item, copiedWeight, owner, content)) continue;
      this.#addPatch(item, first + index, scope, content);
    }
  }

  #addExtensions(owner: TemplateDocument, labels: Pairs): void {
    if (owner.systemExtensions === undefined) return;
    const source = this.#faults.locate(owner, "systemExtensions");
    const spec = { extensions: [...owner.systemExtensions] };
    this.#add(ExtensionsConfiguration, extensionsIdOf(labels), source, { spec, labels });
  }

  /** The narrowest list applies as a whole. */
  #addKernelArgs(id: string, machine?: MachineDocument): void {
    const owner = [machine, this.#setOf.get(id), this.#cluster].find((each) => each?.kernelArgs);
    if (owner?.kernelArgs === undefined) return;
    const spec = { args: [...owner.kernelArgs] };
    const source = this.#faults.locate(owner, "kernelArgs");
    this.#add(KernelArgs, id, source, { spec, annotations: MANAGED });
  }

  addCluster(cluster: ClusterDocument): void {
    const [faults, scope] = [this.#faults, this.#scope];
    if (cluster.talos?.configContract) {
      const source = faults.locate(cluster.talos, "configContract");
      this.#add(ClusterConfigVersionContract, cluster.name ?? "", source, {
        spec: { version: cluster.talos.configContract },
        clears: [ANNOTATION_INACTIVE],
      });
    }
    this.#add(Cluster, cluster.name ?? "", faults.locate(cluster), {
      spec: clusterSpecOf(cluster),
      ...described(cluster, {}, {
        ...MANAGED,
        ...cluster.locked && { [ANNOTATION_CLUSTER_LOCKED]: "" },
      }),
      ...cluster.locked === false && { clears: [ANNOTATION_CLUSTER_LOCKED] },
    });
    this.#addPatches(cluster, scope, WEIGHT.cluster);
    for (const [index, item] of (cluster.kubernetes?.manifests ?? []).entries()) {
      const [content, name] = [this.#contents.get(item), nameOfItem(item)];
      if (content === undefined) continue;
      for (
        const { message, line } of [
          ...checkManifests(content.text),
          ...checkSecrets(content.text, withSecrets(item, content)),
        ]
      ) {
        faults.add(content.locate(line), `manifest "${name}": ${message}`);
      }
      const id = item.idOverride || weightedIdOf(WEIGHT.cluster + index, scope, name);
      this.#add(KubernetesManifestGroup, id, faults.locate(item), {
        spec: { data: content.text, mode: item.mode === "full" ? Mode.FULL : Mode.ONE_TIME },
        ...namedItem(withSecrets(item, content), scope),
      });
    }
    for (const item of cluster.kubernetes?.healthchecks ?? []) {
      const id = item.idOverride || unweightedIdOf(scope, item.name ?? "");
      this.#add(KubernetesHealthCheck, id, faults.locate(item), {
        spec: { job: this.#contents.get(item)?.text ?? "", interval: durationOf(item.interval) },
        ...described(item, scope),
      });
    }
    this.#addExtensions(cluster, scope);
  }

  addSet(set: SetDocument): void {
    const id = setIdOf(this.#cluster.name ?? "", set);
    const role = { [set.kind === "Workers" ? LABEL_WORKER_ROLE : LABEL_CONTROL_PLANE_ROLE]: "" };
    const scope = { ...this.#scope, [LABEL_MACHINE_SET]: id };
    const { machines = [] } = set;
    this.#add(MachineSet, id, this.#faults.locate(set), {
      spec: setSpecOf(set),
      ...described(set, { ...this.#scope, ...role }),
    });
    for (const [index, machine] of machines.entries()) {
      const documents = this.#machines.get(machine) ?? [];
      const locks = documents.map(({ locked }) => locked);
      const lock = locks.includes(true) ? { [ANNOTATION_MACHINE_LOCKED]: "" } : {};
      this.#add(MachineSetNode, machine, this.#faults.locate(machines, index), {
        spec: {},
        ...described(documents.at(-1) ?? {}, { ...scope, ...role }, lock),
        ...(locks.includes(false) ? { clears: [ANNOTATION_MACHINE_LOCKED] } : {}),
      });
      if (documents.length === 0) this.#addKernelArgs(machine);
    }
    this.#addPatches(set, scope, WEIGHT.set);
    this.#addExtensions(set, scope);
  }

  addMachine(machine: MachineDocument): void {
    const { name = "", install: { disk, diskSelector } = {} } = machine;
    const scope = { ...this.#scope, [LABEL_CLUSTER_MACHINE]: name };
    const source = this.#faults.locate(machine, "install");
    if (disk) {
      const data = installDiskPatchOf(disk);
      for (const { message } of checkPatch(data)) this.#faults.add(source, message);
      this.#add(ConfigPatch, weightedIdOf(0, scope, INSTALL_DISK_NAME), source, {
        spec: { data },
        ...namedItem({ name: INSTALL_DISK_NAME }, { ...scope, [LABEL_SYSTEM_PATCH]: "" }),
      });
    } else if (diskSelector) {
      const content = { spec: { diskSelector }, annotations: MANAGED };
      this.#add(MachineInstallDiskConfig, name, source, content);
    }
    this.#addPatches(machine, scope, WEIGHT.machine);
    this.#addKernelArgs(name, machine);
    this.#addExtensions(machine, scope);
  }
}

/** Renders a template, and adds the faults of its content. The result is valid only without faults. */
export function renderResources(
  template: ParsedTemplate,
  contents: ReadonlyMap<object, Content>,
): readonly RenderedResource[] {
  const renderer = new Renderer(template, contents);
  for (const document of template.documents) {
    if (document.kind === "Cluster") renderer.addCluster(document);
    else if (document.kind === "Machine") renderer.addMachine(document);
    else renderer.addSet(document);
  }
  renderer.checkSources();
  return renderer.resources;
}
