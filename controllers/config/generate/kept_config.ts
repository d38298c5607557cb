// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A running machine keeps its configuration byte for byte until a user changes one of its inputs,
 * whatever this release would generate. So the generator, the conversion and the merge rules can be
 * corrected without a switch: the plan of the next change shows the corrections in its diff.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import {
  type ConfigOrigin,
  ConfigOriginSchema,
  GateState,
} from "../../../proto/gen/batuta/controller_state_pb.ts";
import { type ConfigFacts, hashUserInputs } from "./config_inputs.ts";
import { hashConfig } from "../config_hash.ts";
import { isReordered } from "../../../talos/config/document_order.ts";
import type { completeConfig } from "./complete_config.ts";

type Completed = ReturnType<typeof completeConfig>;

/** Whether the server has given the machine a configuration. */
export function isRunning({ status }: ConfigFacts): boolean {
  return Boolean(status?.spec.clusterMachineConfigSha256 || status?.spec.applyingSha256);
}

/** The stored configuration for the present user inputs, if the machine runs and there is one. */
export function findKeptConfig(facts: ConfigFacts): string | undefined {
  if (facts.current === undefined || !isRunning(facts)) return undefined;
  const { data, origin } = facts.current.spec;
  const inputs = hashUserInputs(facts);
  const isSame = origin?.inputsSha256 === inputs;
  const kept = isSame ? data : origin?.replacedInputsSha256 === inputs && origin.replaced;
  return kept && kept.length > 0 ? new TextDecoder().decode(kept) : undefined;
}

/** Keeps the configuration of a running machine, if an edit has only reordered its documents. */
export function withKeptOrder(facts: ConfigFacts, generated: Completed): Completed {
  if (facts.current === undefined || !isRunning(facts)) return generated;
  const text = new TextDecoder().decode(facts.current.spec.data);
  return isReordered(generated.text, text) ? { text, isOutdated: true } : generated;
}

/** Whether the same inputs of a running machine were refused before. */
export function staysRefused(facts: ConfigFacts, attempt: string): boolean {
  const { generationError, origin } = facts.current?.spec ?? {};
  return isRunning(facts) && !!generationError && origin?.refusedSha256 === attempt;
}

/** The origin of a valid configuration. The replaced one stays until a later one has passed its gate. */
export function nextOrigin(facts: ConfigFacts, isOutdated: boolean): ConfigOrigin {
  const inputsSha256 = hashUserInputs(facts);
  const next = create(ConfigOriginSchema, { inputsSha256, isOutdated });
  const { origin, data } = facts.current?.spec ?? {};
  if (origin === undefined || data === undefined || isOutdated) return next;
  if (origin.isOutdated && origin.inputsSha256 !== inputsSha256) {
    return { ...next, replaced: data, replacedInputsSha256: origin.inputsSha256 };
  }
  const { replaced, replacedInputsSha256 } = origin;
  const { gate, clusterMachineConfigSha256: applied } = facts.status?.spec ?? {};
  const isDone = replaced.length === 0 ||
    gate === GateState.NONE && applied === hashConfig(data, facts.status?.spec);
  return isDone ? next : { ...next, replaced, replacedInputsSha256 };
}
