// SPDX-License-Identifier: AGPL-3.0-or-later

/** The requests with which webhooks and API calls reach the controller. None is stored. @module */

import type { Checkout } from "../../../adapters/git/checkout.ts";
import type { Resource, SpecOf } from "../../../lib/cosi/resource.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import type { GitSourceStatusSpec } from "../../../proto/gen/batuta/git_source_pb.ts";
import type { ConfigSecret } from "../../../resources/config/config_secret.ts";
import type { GitSource } from "../../../resources/git_sources/git_source.ts";

/** Asks for the plan of a sync. Neither the source nor these secrets have to be stored. */
export interface DryRun {
  readonly source: Pick<Resource<typeof GitSource>, "metadata" | "spec">;
  readonly secrets: readonly {
    readonly metadata: { readonly id: string };
    readonly spec: SpecOf<typeof ConfigSecret>;
  }[];
  readonly confirmations: readonly string[];
  /** Stands for the commit that the source would fetch. */
  readonly commit?: { readonly commit: string; readonly checkout: Checkout } | undefined;
  /** See `Actor`. */
  readonly hidesSecrets?: boolean;
  readonly signal: AbortSignal;
}

/** The status after that sync, and the plan of the whole revision. */
export interface DryRunResult {
  readonly status: GitSourceStatusSpec;
  readonly plan: ChangePlan;
  /** The clusters of the staged upgrade that the sync would start. */
  readonly order: string[];
  /** Otherwise the status has the commit of the last sync. */
  readonly isFetched: boolean;
}

/** The requests for one source. */
export class SourceRequests {
  /** The destructive plans that a waiting call confirms. */
  confirmations: readonly string[] = [];
  /** Cancels the running sync. */
  running = new AbortController();
  /** When the last sync began. A sync without changes writes nothing, not even this time. */
  checkedMs = 0;
}

/** The requests of all sources, by name. */
export interface SyncRequests {
  readonly sources: Map<string, SourceRequests>;
  /** Queues a sync. The controller sets it when it starts. */
  wake?: (name: string) => void;
  /** Plans a sync, and writes nothing. The controller sets it too. */
  dryRun?: (request: DryRun) => Promise<DryRunResult>;
}

/** The requests for a source that exists. */
export function requestsOf({ sources }: SyncRequests, name: string): SourceRequests {
  const requests = sources.get(name) ?? new SourceRequests();
  sources.set(name, requests);
  return requests;
}
