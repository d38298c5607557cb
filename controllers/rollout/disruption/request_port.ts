// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets the disruption controller end one part of a user's DisruptionRequest. @module */

import type { Resource, SpecOf } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { draftOf } from "../../../lib/cosi/typed.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";

/** Writes requests without an owner, as a user would. */
export interface RequestPort {
  /** Fails if the request has changed since it was read. */
  update(
    read: Resource<typeof DisruptionRequest>,
    spec: SpecOf<typeof DisruptionRequest>,
  ): Promise<void>;
}

/** Creates the port. */
export function createRequestPort(state: State): RequestPort {
  return {
    update: async ({ metadata }, spec) => {
      await state.update(draftOf(DisruptionRequest, metadata, { spec }), { owner: metadata.owner });
    },
  };
}
