// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets the `templates` package read the server's resources from a browser. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { LabelTerm_Operation, State } from "../../../proto/gen/cosi/resource_pb.ts";
import type { ResourceReader } from "../../../resources/templates/existing.ts";
import { type Api, fromWire } from "../../core/connection/api.ts";

/** Creates the reader. It supports only the selections that templates use: equal labels. */
export function resourceReader(api: Api): ResourceReader {
  const state = api.client(State);
  return {
    async get({ namespace, type, id }) {
      const { resource } = await state.get({ namespace, type, id });
      if (resource === undefined) throw new CodedError("notFound", `Cannot find ${type} "${id}"`);
      return fromWire(resource);
    },
    async list({ namespace, type }, { labelQueries = [] } = {}) {
      const op = LabelTerm_Operation.EQUAL;
      const labelQuery = labelQueries.map(({ terms }) => ({
        terms: terms.map(({ key, values }) => ({ key, op, value: [...values] })),
      }));
      const replies = await Array.fromAsync(
        state.list({ namespace, type, options: { labelQuery } }),
      );
      return replies.flatMap(({ resource }) => resource ? [fromWire(resource)] : []);
    },
  };
}
