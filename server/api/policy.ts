// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What a request to the state passes, in this order: the gate, then the rules of what it writes. Rules
 * tell of other resources, so a caller whom the gate refuses never hears them.
 *
 * @module
 */

import type { AccessPolicy } from "../../cosi/remote/service.ts";
import type { ResourceType } from "../../cosi/resource.ts";
import type { StateView } from "../../cosi/typed.ts";
import type { Decompressor } from "../compression/dictionary.ts";
import { createPreparation } from "./compressed_fields.ts";
import { createContentChecks } from "./content_checks.ts";
import { isRead } from "./availability.ts";
import type { Gate } from "./gate.ts";

/** Options of {@linkcode createPolicy}. */
export interface PolicyOptions {
  readonly gate: Pick<Gate, "allow">;
  readonly types: readonly ResourceType[];
  readonly state: StateView;
  readonly decompressor: Decompressor;
}

/** Creates the policy of a state. */
export function createPolicy({ gate, types, state, decompressor }: PolicyOptions): AccessPolicy {
  const checkContent = createContentChecks(types, state, decompressor);
  return {
    prepare: createPreparation(types, decompressor),
    check(verb, target, caller, draft) {
      gate.allow(caller, verb, target);
      if (!isRead(verb)) checkContent(verb, target, draft);
    },
  };
}
