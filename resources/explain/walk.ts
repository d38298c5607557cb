// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Why a resource is not where it should be, and what stands in the way.
 *
 * The server shows what its controllers wait for and what they read and write. From a resource the
 * walk goes up to what it is made of while something is missing, and down to what is made of it
 * while something waits.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Kind, Metadata, Ref } from "../../cosi/resource.ts";
import type { ControllerSpec, ControllerWaitSpec } from "../../proto/gen/batuta/engine_pb.ts";
import { CATALOGUE } from "../catalogue.ts";
import { ClusterMaintenance } from "../maintenance/cluster_maintenance.ts";
import { KernelArgs } from "../talos/kernel_args.ts";
import { type Explanation, isFaultyWait } from "./explanation.ts";

interface Stored {
  readonly metadata: Metadata;
  readonly protoSpec: Uint8Array;
}

/** What an explanation reads: the state as one caller sees it. */
export interface Ground {
  readonly controllers: ReadonlyMap<string, ControllerSpec>;
  look(ref: Ref): Promise<Stored | "missing" | "hidden">;
  /** The IDs of the resources with a label. */
  labelled(kind: Kind, label: string, value: string): Promise<string[]>;
  waitsAt(type: string, id: string): readonly ControllerWaitSpec[];
  waitsOf(controller: string): readonly ControllerWaitSpec[];
}

/** Steps from the resource that was asked for; a chain of the system has no more. */
const MAX_DEPTH = 12;
/** Dependents shown of each kind. */
const MAX_DEPENDENTS = 20;
/** Most clusters and machines lack these, and so what is made of them. */
const OPTIONAL = [ClusterMaintenance, KernelArgs];

/** Explains resources one after the other; what was said of one is not repeated for the next. */
export class Walk {
  readonly #ground: Ground;
  readonly #controllers: Ground["controllers"];
  readonly #nowMs: number;
  readonly #maxDependents: number;
  readonly #visited = new Set<string>();

  constructor(ground: Ground, nowMs: number, maxDependents = MAX_DEPENDENTS) {
    this.#ground = ground;
    this.#controllers = ground.controllers;
    this.#nowMs = nowMs;
    this.#maxDependents = maxDependents;
  }

  async resource(ref: Ref, depth = MAX_DEPTH): Promise<Explanation> {
    return { ...await this.#resource(ref, depth), ref };
  }

  async #resource(ref: Ref, depth: number): Promise<Explanation> {
    const name = `${ref.type} "${ref.id}"`;
    const key = `${ref.namespace}/${ref.type}/${ref.id}`;
    const stored = await this.#ground.look(ref);
    const text = typeof stored === "string"
      ? `${name} ${stored === "hidden" ? "is not shown over the API" : "does not exist"}`
      : `${name} ${stateOf(stored)}`;
    // What was said of it stands further up.
    if (this.#visited.has(key)) return { text, because: [], isAtRest: true };
    if (depth === 0) return { text, because: [] };
    this.#visited.add(key);
    if (stored === "hidden") {
      // Whether it exists cannot be told; what stands in its way can.
      const because = await this.#whyMissing(ref, depth - 1);
      return { text, because, isAtRest: because.length === 0 };
    }
    if (stored === "missing") {
      const because = await this.#whyMissing(ref, depth - 1);
      const made = because.length === 0 ? ", and no controller makes it" : "";
      return { text: `${text}${made}`, because };
    }
    const because = [
      ...await this.#whyHere(stored, depth - 1),
      ...await this.#dependents(stored, depth - 1),
    ];
    return { text, because, isAtRest: because.length === 0 };
  }

  /** Who writes the resource, and what of. */
  async #whyMissing(ref: Ref, depth: number): Promise<Explanation[]> {
    const reasons: Explanation[] = [];
    for (const [name, { primary, output, primaryLabel }] of this.#controllers) {
      if (!isKind(output, ref)) continue;
      if (primary === undefined) {
        reasons.push({
          text: `${name} writes it, but has not observed it`,
          because: [],
          isVague: true,
        });
      } else if (primaryLabel === "") {
        const { namespace, type } = primary;
        const declined = this.#ground.waitsAt(type, ref.id).find(({ controller, state }) =>
          controller === name && state === "declined"
        );
        const origin = declined === undefined
          ? await this.resource({ namespace, type, id: ref.id }, depth)
          : this.#explainWait(declined);
        const text = `${name} writes it for the ${type} of the same ID`;
        reasons.push({ text, because: [origin] });
      } else {
        const waits = this.#ground.waitsOf(name);
        const because = waits.slice(0, MAX_DEPENDENTS).map((wait) => ({
          ...this.#explainWait(wait),
          text: `${wait.itemType} "${wait.itemId}": ${this.#describe(wait)}`,
        }));
        reasons.push({
          text: `${name} writes it for a ${primary.type}`,
          because,
          isVague: because.length === 0,
        });
      }
    }
    return reasons;
  }

  /** What controllers wait for at a resource that exists. */
  async #whyHere(stored: Stored, depth: number): Promise<Explanation[]> {
    const { type, id, phase, finalizers } = stored.metadata;
    // What a controller declines is where it should be.
    const waits = this.#ground.waitsAt(type, id).filter(({ state }) => state !== "declined");
    const reasons: Explanation[] = [];
    for (const wait of waits) {
      const blockers = wait.blockers.map(({ namespace, type, id }) => ({ namespace, type, id }));
      const refs = [...blockers, ...await this.#missingInputs(wait.controller, stored)];
      const because: Explanation[] = [];
      for (const ref of refs) because.push(await this.resource(ref, depth));
      const fault = await this.#isError(wait) ? { isFault: true } : {};
      reasons.push({ ...this.#explainWait(wait), ...fault, because });
    }
    if (phase !== "tearingDown") return reasons;
    for (const finalizer of finalizers) {
      if (waits.some(({ controller }) => controller === finalizer)) continue;
      const provider = /^(.+)\.ProvisionController$/.exec(finalizer)?.[1];
      const text = provider !== undefined
        ? `provider "${provider}" has not destroyed the machine yet; if it never will: ` +
          `batuta ctl provider remove ${provider} --request ${id} --force`
        : this.#controllers.has(finalizer)
        ? `${finalizer} holds it and is about to let go`
        : `${finalizer} holds it, which is no controller of this server`;
      reasons.push({ text, because: [], isVague: this.#controllers.has(finalizer) });
    }
    return reasons;
  }

  /** Whether the controller shows the reason of its wait as the error of its output. */
  async #isError({ controller, itemId, reason }: ControllerWaitSpec): Promise<boolean> {
    const output = this.#controllers.get(controller)?.output;
    const declared = CATALOGUE.find((type) => isKind(output, type));
    if (declared?.schema.field["error"] === undefined) return false;
    const { namespace, type, schema } = declared;
    const stored = await this.#ground.look({ namespace, type, id: itemId });
    if (typeof stored === "string") return false;
    const spec = fromBinary(schema, stored.protoSpec);
    return "error" in spec && spec.error === reason;
  }

  /**
   * Inputs whose ID is known and that do not exist, as far as a controller makes them. What only a
   * user writes may well be absent: a request for a forced removal is no cause of anything.
   */
  async #missingInputs(controller: string, primary: Stored): Promise<Ref[]> {
    const { id, labels } = primary.metadata;
    const output = this.#controllers.get(controller)?.output;
    const missing: Ref[] = [];
    for (const { kind, rule, label } of this.#controllers.get(controller)?.inputs ?? []) {
      const inputId = rule === "sameId"
        ? id
        : rule === "byPrimaryLabel"
        ? labels[label]
        : undefined;
      if (kind === undefined || inputId === undefined) continue;
      // The controller's own output, read back, is missing because of this very wait.
      if (output?.type === kind.type || !this.#isMade(kind)) continue;
      const ref = { namespace: kind.namespace, type: kind.type, id: inputId };
      if (await this.#ground.look(ref) === "missing") missing.push(ref);
    }
    return missing;
  }

  #isMade(kind: Kind): boolean {
    return [...this.#controllers.values()].some(({ primary, output }) =>
      isKind(output, kind) && !OPTIONAL.some((type) => isKind(primary, type))
    );
  }

  /** What is made of a resource, or counts for it, as far as something there waits. */
  async #dependents(stored: Stored, depth: number): Promise<Explanation[]> {
    const { id } = stored.metadata;
    const found: Explanation[] = [];
    for (const { primary, output, primaryLabel, inputs } of this.#controllers.values()) {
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
    const ids = label === "" ? [id] : await this.#ground.labelled(kind, label, id);
    const found: Explanation[] = [];
    for (const each of ids) {
      if (found.length === this.#maxDependents) break;
      if (this.#visited.has(`${namespace}/${type}/${each}`)) continue;
      if (typeof await this.#ground.look({ namespace, type, id: each }) === "string") continue;
      const explanation = await this.resource({ namespace, type, id: each }, depth);
      // What has come to rest explains nothing.
      if (explanation.because.length > 0) found.push(explanation);
    }
    return found;
  }

  #explainWait(wait: ControllerWaitSpec): Explanation {
    return { text: this.#describe(wait), because: [], wait, isFault: isFaultyWait(wait) };
  }

  #describe({ controller, state, reason, attempts, since }: ControllerWaitSpec): string {
    const ago = since === undefined ? "" : ` for ${age(this.#nowMs - timestampMs(since))}`;
    switch (state) {
      case "stopped":
        return `${controller} gave up${ago} until an input changes: ${reason}`;
      case "declined":
        return `${controller} makes nothing of it: ${reason}`;
      case "acting":
        return `${controller} has been at work${ago}: ${reason}`;
      case "failing":
        return `${controller} has failed${ago}, ${attempts} attempts: ${reason}`;
      default:
        return `${controller} has waited${ago}: ${reason}`;
    }
  }
}

function stateOf({ metadata: { phase, owner, version, finalizers } }: Stored): string {
  const writer = owner === "" ? "" : `, written by ${owner}`;
  if (phase === "running") return `exists (version ${version}${writer})`;
  const holders = finalizers.length === 0 ? "nobody" : finalizers.join(", ");
  return `is being removed (held by ${holders}${writer})`;
}

function isKind(kind: Kind | undefined, other: Kind): boolean {
  return kind?.type === other.type && kind.namespace === other.namespace;
}

/** A duration in its largest unit. */
function age(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 120) return `${seconds}s`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3_600)}h`;
  return `${Math.floor(seconds / 86_400)}d`;
}
