// SPDX-License-Identifier: AGPL-3.0-or-later

/** A simulated server that can crash before and after each write and each call. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import { type Runtime, startRuntime } from "../../../lib/cosi/engine/runtime.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { faultyState, type StateCall } from "../../../lib/cosi/testing_faults.ts";
import { type Content, listResources, peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { bundleToJson, generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { Chance } from "../chance.ts";
import { VirtualClock } from "../virtual_clock.ts";

/** The one cluster. */
export const CLUSTER = "one";

let secrets: Promise<Uint8Array> | undefined;

/** The initial secrets of every run. The keys of this contract are fast to generate. */
export function firstSecrets(): Promise<Uint8Array> {
  return secrets ??= generateBundle({ contract: parseContract("v1.6"), nowMs: Date.UTC(2025, 0) })
    .then((bundle) => new TextEncoder().encode(bundleToJson(bundle)));
}

/** The labels of a machine; the ID of a control plane begins with "c". */
export function labelsOf(id: string): Record<string, string> {
  return {
    [LABEL_CLUSTER]: CLUSTER,
    ...(id.startsWith("c") && { [LABEL_CONTROL_PLANE_ROLE]: "" }),
  };
}

/** The state, the controller engine and the violations that were found. */
export class CrashingServer {
  readonly chance: Chance;
  readonly problems: string[] = [];
  readonly trace: string[] = [];
  controllers: readonly Controller[] = [];
  /** The probability of a crash at each write or call, and also of a lost response. */
  risk = 0;
  #runtime: Runtime | undefined;
  #isDead = false;

  constructor(seed: number, readonly clock: VirtualClock, readonly state: StateCore) {
    this.chance = new Chance(seed);
  }

  get isIdle(): boolean {
    return this.#isDead || this.#runtime?.isIdle !== false;
  }

  put<T extends ResourceType>(
    type: T,
    id: string,
    spec: Content<T>["spec"],
    owner = "",
  ): Promise<void> {
    return putResource(this.state, type, { id, spec, labels: labelsOf(id) }, owner);
  }

  find<T extends ResourceType>(type: T, id = CLUSTER): Resource<T> | undefined {
    return peekResource(this.state, type, id);
  }

  addMachine(id: string): Promise<void> {
    return this.put(ClusterMachine, id, { kubernetesVersion: "1.34.1" });
  }

  note(text: string): void {
    this.trace.push(`${this.clock.nowMs() % 1e8} ${text}`);
  }

  require(holds: boolean, otherwise: string): void {
    if (holds || this.problems.includes(otherwise)) return;
    this.note(`VIOLATION ${otherwise}`);
    this.problems.push(otherwise);
  }

  #mayDie(): void {
    this.#isDead ||= this.chance.happens(this.risk);
    if (this.#isDead) throw new CodedError("unavailable", "The process is dead");
  }

  /** Simulates an external call. The request or the response may be lost. */
  async call<T>(effect: () => T): Promise<T> {
    this.#mayDie();
    const result = await effect();
    this.#mayDie();
    if (this.chance.happens(this.risk)) throw new CodedError("unavailable", "The answer is lost");
    return result;
  }

  /**
   * Advances the clock. A crashed server restarts after a while, without its ephemeral resources.
   */
  async advance(ms: number): Promise<void> {
    if (this.#isDead && this.#runtime !== undefined) {
      this.note("the server is dead");
      await this.stop();
      for (const type of CATALOGUE.filter(({ ephemeral }) => ephemeral)) {
        for (const { metadata } of listResources(this.state, type)) {
          await this.state.destroy(metadata, { owner: metadata.owner });
        }
      }
    }
    if (this.#runtime === undefined && this.chance.happens(0.3)) this.#start();
    await this.clock.advance(ms);
  }

  #start(): void {
    this.#isDead = false;
    const occasion = ({ verb }: StateCall): void => {
      if (this.#isDead || /create|update|destroy/i.test(verb)) this.#mayDie();
    };
    this.#runtime = startRuntime({
      state: faultyState(this.state, { before: occasion, after: occasion }),
      controllers: this.controllers,
      clock: this.clock,
      random: this.chance.next,
      backoff: { initialMs: 100, maximumMs: 5_000 },
      sliceMs: Infinity,
      onFatal: (error) => this.require(false, `fatal: ${error}`),
    });
  }

  async stop(): Promise<void> {
    this.#isDead = true;
    const stopping = this.#runtime?.stop();
    this.#runtime = undefined;
    await this.clock.advance(1_000);
    await stopping;
  }
}
