// SPDX-License-Identifier: AGPL-3.0-or-later

/** The requests with which webhooks and API calls reach the controller. None is stored. @module */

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
}

/** The requests for a source that exists. */
export function requestsOf({ sources }: SyncRequests, name: string): SourceRequests {
  const requests = sources.get(name) ?? new SourceRequests();
  sources.set(name, requests);
  return requests;
}
