// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Follows the controller graph from a resource to everything that blocks it.
 *
 * The server publishes the waits of its controllers and the types that they read and write. From a
 * missing resource the walk goes up to its sources; from an existing resource it goes down to the
 * derived resources that have a wait.
 *
 * @module
 */

import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../../lib/base/reason.ts";
import type { Kind, Ref } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, selectionOf } from "../../../lib/cosi/typed.ts";
import type { ControllerSpec, ControllerWaitSpec } from "../../../proto/gen/batuta/engine_pb.ts";
import type { Incident } from "../../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { TALOS_CACHE_NAMESPACE } from "../../../resources/namespaces.ts";
import { ProviderReason } from "../../../resources/reasons/provider.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { ResourceReason } from "../../../resources/reasons/resource.ts";
import {
  ControllerWait,
  LABEL_ITEM_ID,
  LABEL_ITEM_TYPE,
} from "../../../resources/system/controller_wait.ts";
import { KernelArgs } from "../../../resources/talos/kernel_args.ts";
import type { FilteredView } from "../filtered_view.ts";
import type { FindMachine, Row } from "../fleet/row.ts";
import type { ClusterOwner } from "../remedies/owner.ts";
import type { FindDeclined } from "./declined.ts";
import type { Explanation } from "./explanation.ts";
import { findingOf, findingOfWait } from "./findings.ts";
import { describeOffendingPatches } from "./offending_patches.ts";
import { age, describeResource } from "./render.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { failingComponentOf } from "./incident.ts";

/** Reads the state at one time, with one caller's permissions. */
export interface ExplainReader extends FilteredView {
  readonly findMachine: FindMachine;
  readonly findOwner: (cluster: string) => ClusterOwner | undefined;
  readonly findIncident: (machine: Row) => Incident | undefined;
  readonly findDeclined: FindDeclined;
  readonly controllers: ReadonlyMap<string, ControllerSpec>;
  readonly nowMs: number;
}

/** The most waiting dependents that are shown for each kind. */
export const MAX_DEPENDENTS = 500;
/** About a thousand machines with all their derived resources. */
const MAX_VISITS = 25_000;
/** The depth limit of a walk. No chain of controllers is longer. */
const MAX_DEPTH = 12;
const MAX_WAITS = 20;
/**
 * Optional types. They and the resources derived from them are usually absent, which is no cause.
 */
const OPTIONAL = [ClusterMaintenance, KernelArgs];

/** One traversal of the graph; it visits each resource once. */
export class Walk {
  readonly #reader: ExplainReader;
  readonly #visited = new Set<string>();

  constructor(reader: ExplainReader) {
    this.#reader = reader;
  }

  /** Whether the walk has reached its limit, after which it finds no more dependents. */
  get isSpent(): boolean {
    return this.#visited.size >= MAX_VISITS;
  }

  async resource(ref: Ref, depth = MAX_DEPTH): Promise<Explanation> {
    await longLoops.pause();
    return { ...await this.#resource(ref, depth), ref };
  }

  async #resource(ref: Ref, depth: number): Promise<Explanation> {
    const key = `${ref.namespace}/${ref.type}/${ref.id}`;
    const stored = this.#reader.look(ref);
    const text = `${ref.type} "${ref.id}" ${stateOf(stored)}`;
    if (this.#visited.has(key) || depth === 0) return { text, because: [] };
    this.#visited.add(key);
    if (typeof stored !== "string") {
      const because = [
        ...await this.#whyHere(stored, depth - 1),
        ...await this.#dependents(stored, depth - 1),
      ];
      return { text, because };
    }
    const because = await this.#whyMissing(ref, depth - 1);
    // Whether a hidden resource exists is unknown, but its blockers are visible.
    if (stored === "hidden") return { text, because };
    if (because.length > 0) return { text, because, isMissing: true };
    const reason = ResourceReason.ResourceNotFound(describeResource(ref));
    return { ...this.#leaf(text, ref, reason, true), isMissing: true };
  }

  #waitsAt(type: string, id: string): ControllerWaitSpec[] {
    return listResources(this.#reader, ControllerWait, { [LABEL_ITEM_ID]: id })
      .map(({ spec }) => spec).filter(({ itemType }) => itemType === type);
  }

  #leaf(text: string, ref: Ref, reason: Reason, isVague: boolean): Explanation {
    const finding = findingOf(this.#reader.findMachine, ref.id, reason);
    return { text, because: [], finding: { ...finding, isVague } };
  }

  /** The controllers that create the resource, and their sources. */
  async #whyMissing(ref: Ref, depth: number): Promise<Explanation[]> {
    const reasons: Explanation[] = [];
    const pending = ResourceReason.ResourcePending(describeResource(ref), "created");
    for (const [name, { primary, output, primaryLabel }] of this.#reader.controllers) {
      if (!isKind(output, ref)) continue;
      if (primary === undefined) {
        reasons.push(
          this.#leaf(`${name} writes it, but has not observed it`, ref, pending, true),
        );
      } else if (primaryLabel === "") {
        const { namespace, type } = primary;
        const declined = this.#reader.findDeclined(name, ref.id);
        const origin = declined === undefined
          ? await this.resource({ namespace, type, id: ref.id }, depth)
          : this.#explainWait(declined);
        const text = `${name} writes it for the ${type} of the same ID`;
        reasons.push({ text, because: [origin] });
      } else {
        const { namespace, type } = primary;
        const because = this.#reader.snapshot(
          ControllerWait,
          selectionOf({ [LABEL_ITEM_TYPE]: type }),
        )
          .filter(({ metadata }) => metadata.id.startsWith(`${name}/`)).slice(0, MAX_WAITS)
          .map((raw) => raw.decode(ControllerWait.schema))
          .map((wait) => ({
            ...this.#explainWait(wait),
            ref: { namespace, type, id: wait.itemId },
          }));
        const text = `${name} writes it for a ${primary.type}`;
        reasons.push({ ...this.#leaf(text, ref, pending, true), because });
      }
    }
    return reasons;
  }

  /** The waits and finalizers of an existing resource. */
  async #whyHere(stored: RawResource, depth: number): Promise<Explanation[]> {
    const { type, id, labels, phase, finalizers } = stored.metadata;
    const waits = this.#waitsAt(type, id);
    const reasons: Explanation[] = [];
    for (const wait of waits) {
      const blockers = wait.blockers.map(({ namespace, type, id }) => ({ namespace, type, id }));
      const missing = wait.state === "acting" ? [] : this.#missingInputs(wait.controller, stored);
      const refs = [...blockers, ...missing];
      const because: Explanation[] = [];
      for (const ref of refs) because.push(await this.resource(ref, depth));
      const cluster = type === Cluster.type ? id : labels[LABEL_CLUSTER];
      reasons.push({ ...this.#explainWait(wait, cluster), because });
    }
    if (phase !== "tearingDown") return reasons;
    for (const finalizer of finalizers) {
      if (waits.some(({ controller }) => controller === finalizer)) continue;
      const provider = /^(.+)\.ProvisionController$/.exec(finalizer)?.[1];
      const isOwn = this.#reader.controllers.has(finalizer);
      const reason = provider !== undefined
        ? ProviderReason.WaitingForDeprovisioning(provider, id)
        : isOwn
        ? ResourceReason.ResourcePending(describeResource({ type, id }), "deleted")
        : ResourceReason.ForeignFinalizer(finalizer);
      reasons.push(
        this.#leaf(`${finalizer}: ${reason.message}`, stored.metadata, reason, isOwn),
      );
    }
    return reasons;
  }

  /**
   * The missing inputs that another controller should create. Inputs that only users write, such as
   * a request to force a removal, are normally absent and are no cause. Neither are those that their
   * controller has found unnecessary, such as the status of a recovery that nobody has requested.
   */
  #missingInputs(controller: string, primary: RawResource): Ref[] {
    const { id, labels } = primary.metadata;
    const output = this.#reader.controllers.get(controller)?.output;
    const missing: Ref[] = [];
    for (const { kind, rule, label } of this.#reader.controllers.get(controller)?.inputs ?? []) {
      const inputId = rule === "sameId"
        ? id
        : rule === "byPrimaryLabel"
        ? labels[label]
        : undefined;
      if (kind === undefined || inputId === undefined) continue;
      // Skip the controller's own output: it is missing because of this wait, and does not cause
      // it.
      if (output?.type === kind.type || !this.#isMade(kind)) continue;
      const ref = { namespace: kind.namespace, type: kind.type, id: inputId };
      if (this.#reader.look(ref) === "missing" && !this.#isDeclined(ref)) missing.push(ref);
    }
    return missing;
  }

  #isDeclined(ref: Ref): boolean {
    return [...this.#reader.controllers].some(([name, { output }]) =>
      isKind(output, ref) && this.#reader.findDeclined(name, ref.id) !== undefined
    );
  }

  #isMade(kind: Kind): boolean {
    return [...this.#reader.controllers.values()].some(({ primary, output }) =>
      isKind(output, kind) && !OPTIONAL.some((type) => isKind(primary, type))
    );
  }

  /** The derived and labelled resources that have a wait. */
  async #dependents(stored: RawResource, depth: number): Promise<Explanation[]> {
    const { id } = stored.metadata;
    const found: Explanation[] = [];
    for (const { primary, output, primaryLabel, inputs } of this.#reader.controllers.values()) {
      if (!isKind(primary, stored.metadata)) continue;
      if (output !== undefined) {
        found.push(...await this.#waiting(output, primaryLabel, id, depth));
      }
      for (const { kind, rule, label } of inputs) {
        if (kind === undefined || rule !== "byLabel") continue;
        found.push(...await this.#waiting(kind, label, id, depth));
      }
    }
    return found;
  }

  async #waiting(kind: Kind, label: string, id: string, depth: number): Promise<Explanation[]> {
    const { namespace, type } = kind;
    // Cached Talos resources are many, change often, and no controller waits on them.
    if (namespace === TALOS_CACHE_NAMESPACE || this.isSpent) return [];
    const ids = label === ""
      ? [id]
      : this.#reader.snapshot(kind, selectionOf({ [label]: id })).map(({ metadata }) =>
        metadata.id
      );
    const found: Explanation[] = [];
    for (const each of ids) {
      if (found.length === MAX_DEPENDENTS || this.isSpent) break;
      if (this.#visited.has(`${namespace}/${type}/${each}`)) continue;
      if (typeof this.#reader.look({ namespace, type, id: each }) === "string") continue;
      const explanation = await this.resource({ namespace, type, id: each }, depth);
      if (explanation.because.length > 0) found.push(explanation);
    }
    return found;
  }

  #explainWait(wait: ControllerWaitSpec, cluster?: string): Explanation {
    const finding = findingOfWait(this.#reader, wait);
    const patches = describeOffendingPatches(this.#reader, wait);
    const { HealthGateFailed, PatchRolledBack, RollbackProposed } = RolloutReason;
    const hasIncident = [HealthGateFailed, PatchRolledBack, RollbackProposed].some(({ code }) =>
      code === wait.code
    );
    const { machine } = finding;
    const isDiagnosed = machine?.isDiagnosed && wait.code === MachineReason.MachineNotReady.code;
    return {
      text: this.#describe(wait),
      because: [],
      finding: {
        ...finding,
        reason: { ...finding.reason, message: finding.reason.message + patches },
        general: finding.general + patches,
        cluster: finding.cluster || cluster,
        incident: machine && hasIncident
          ? this.#reader.findIncident(machine)
          : isDiagnosed
          ? failingComponentOf(this.#reader, machine)
          : undefined,
      },
    };
  }

  #describe({ controller, state, reason, attempts, since }: ControllerWaitSpec): string {
    const ago = since === undefined ? "" : ` for ${age(this.#reader.nowMs - timestampMs(since))}`;
    switch (state) {
      case "stopped":
        return `${controller} has been stopped${ago}, until an input changes: ${reason}`;
      case "declined":
        return `${controller} creates no output: ${reason}`;
      case "acting":
        return `${controller} has been working${ago}: ${reason}`;
      case "failing":
        return `${controller} has been failing${ago}, ${attempts} attempts: ${reason}`;
      default:
        return `${controller} has waited${ago}: ${reason}`;
    }
  }
}

function stateOf(stored: RawResource | "missing" | "hidden"): string {
  if (stored === "missing") return "does not exist";
  if (stored === "hidden") return "is not available over the API";
  const { phase, owner, version, finalizers } = stored.metadata;
  const writer = owner === "" ? "" : `, written by ${owner}`;
  if (phase === "running") return `exists (version ${version}${writer})`;
  const holders = finalizers.length === 0 ? "none" : finalizers.join(", ");
  return `is being deleted (finalizers: ${holders}${writer})`;
}

function isKind(kind: Kind | undefined, other: Kind): boolean {
  return kind?.type === other.type && kind.namespace === other.namespace;
}
