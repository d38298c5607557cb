// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the lists have in common: their sources, their caller's permissions, and their filters. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import type { Runtime } from "../../../lib/cosi/engine/runtime.ts";
import { readerFor, type StateReader } from "../../../lib/cosi/remote/allowed_reads.ts";
import type { YamlSpecOf } from "../../../lib/cosi/remote/replies.ts";
import type { LabelQuery } from "../../../lib/cosi/state/label_query.ts";
import { parseNewSelector } from "../../../lib/cosi/state/label_selector.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { unknownCluster } from "../../../resources/cluster/cluster_names.ts";
import { createFilteredView, type FilteredView } from "../filtered_view.ts";
import type { Fleet, Lease } from "../fleet/table.ts";
import type { ProgressSource } from "../progress/feed.ts";
import { checkNames } from "../names/limits.ts";

/** The dependencies of the lists. */
export interface ListSource extends ProgressSource {
  readonly runtime: ProgressSource["runtime"] & Pick<Runtime, "resynced">;
  readonly policy: AccessPolicy;
  readonly fleet: Fleet;
  readonly clock: Clock;
  readonly yamlSpecOf: YamlSpecOf;
}

/** One call of a list. */
export interface Question extends ListSource {
  readonly caller: Caller;
  /** For the rows. It refuses a caller as the state service does. */
  readonly reader: StateReader;
  /** For names and warnings, which a caller who may not read them does without. */
  readonly visible: FilteredView;
  /** Whether the caller may also call the view service, which has problems and progress. */
  readonly getsViews: boolean;
}

const MAX_SELECTOR = 4_096;

/** Begins the answer to a call. */
export function questionOf(source: ListSource, caller: Caller): Question {
  const { authorizer, state } = source;
  return {
    ...source,
    caller,
    reader: readerFor(source, caller),
    visible: createFilteredView(authorizer, state, caller),
    getsViews: authorizer.mode !== "exposed" && authorizer.principalOf(caller).kind !== "provider",
  };
}

/** Reads from the table of machines, which the pages share. */
export async function withFleet<T>(
  { fleet }: Question,
  read: (lease: Lease) => Promise<T>,
): Promise<T> {
  const lease = fleet({});
  try {
    return await read(lease);
  } finally {
    lease[Symbol.dispose]();
  }
}

/** Parses the selector of a request, if it has one. */
export function queriesOf(selector: string | undefined): LabelQuery[] {
  if (selector === undefined) return [];
  if (selector.length <= MAX_SELECTOR) return [parseNewSelector(selector)];
  throw new CodedError(
    "invalidArgument",
    `Cannot read the label selector: it has ${selector.length} characters, the limit is ${MAX_SELECTOR}`,
  );
}

/** The error for a request that names a cluster which the caller does not find in its list. */
export async function whyNoCluster(
  { reader }: Question,
  name: string | undefined,
): Promise<CodedError | undefined> {
  if (name === undefined) return undefined;
  checkNames([name]);
  const names = (await reader.list(Cluster)).map(({ metadata }) => metadata.id);
  return names.includes(name) ? undefined : unknownCluster(name, names);
}
