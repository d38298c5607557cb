// SPDX-License-Identifier: AGPL-3.0-or-later

/** A state for the tests of explanations. @module */

import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { Metadata } from "../../../lib/rpc/grpc/metadata.ts";
import { createFilteredView, type FilteredView } from "../filtered_view.ts";

/** These resources, as a caller sees them who may read every type except one. */
export function viewOf(all: readonly RawResource[], hiddenType = ""): FilteredView {
  return createFilteredView({
    readableScope: (_, { type }) => type === hiddenType ? "nothing" : "all",
  }, {
    peek: ({ type, id }) =>
      all.find(({ metadata }) => metadata.type === type && metadata.id === id),
    snapshot: ({ type }, { labelQueries = [] } = {}) =>
      all.filter(({ metadata }) =>
        metadata.type === type &&
        (labelQueries.length === 0 || labelsMatch(labelQueries, metadata.labels))
      ),
  }, { path: "", metadata: new Metadata([]), remoteAddress: "", remotePort: 0 });
}
