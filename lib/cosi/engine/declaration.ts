// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declared controllers with their TypeScript types erased: what the engine runs and the graph shows.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import type { Observation } from "../observation.ts";
import type { ActOptions, GatherOptions, Identified, Inputs, Mapped } from "../inputs.ts";
import type { CallOptions, Plan, PlanMany, Wait } from "../plan.ts";
import type { Reader } from "../reader.ts";
import type { Resource, ResourceType } from "../resource.ts";

/** A declared output. */
export interface OutputDeclaration {
  readonly type: ResourceType;
  /** The label that holds the primary's ID; absent if the output has the same ID as its primary. */
  readonly primaryLabel: string | undefined;
}

/** A transform or an effect with its types erased, as the engine runs it. */
export interface DerivingController {
  readonly shape: "transform" | "effect";
  readonly name: string;
  readonly primary: ResourceType;
  readonly inputs: Inputs<Resource<ResourceType>>;
  /** The watches that the inputs need. */
  readonly mapped: readonly Mapped[];
  readonly output: OutputDeclaration;
  readonly concurrency: number;
  readonly keepsPrimary: boolean;
  readonly plansTeardown: boolean;
  readonly joinsTeardown?: boolean;
  readonly isEager: boolean;
  readonly actsWhileReadOnly?: boolean;
  readonly actTimeoutMs: number;
  readonly debounceMs?: number | undefined;
  readonly listen?: (wake: (id: string) => void, signal: AbortSignal) => void;
  outputId?(primary: Resource<ResourceType>): string;
  gather?(
    primary: Resource<ResourceType>,
    reader: Reader<ResourceType>,
    options: GatherOptions<Inputs>,
  ): Promise<object>;
  plan(
    primary: Resource<ResourceType>,
    facts: unknown,
  ): Plan<ResourceType, unknown> | PlanMany<ResourceType, unknown>;
  act?(
    primary: Resource<ResourceType>,
    action: unknown,
    options: ActOptions<unknown>,
  ): Promise<void | Partial<MessageInitShape<ResourceType["schema"]>>>;
  finalize?(
    primary: Resource<ResourceType>,
    options: ActOptions<unknown>,
  ): Promise<void | Wait>;
}

/** A collector with its types erased, as the engine runs it. */
export interface CollectingController {
  readonly shape: "collector";
  readonly name: string;
  readonly inputs: Inputs<Identified>;
  /** The watches that the inputs need. */
  readonly mapped: readonly Mapped[];
  readonly output: OutputDeclaration;
  readonly concurrency: number;
  observe(options: CallOptions): AsyncIterable<Observation<unknown>>;
  plan(
    observed: { readonly id: string; readonly value: unknown },
    facts: unknown,
  ): Plan<ResourceType>;
}
