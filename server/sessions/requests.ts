// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Copies the Talos resources that no controller reads when a client first asks for them.
 *
 * They then stay current until the server stops, so later reads and open watches need no more work.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import type { AccessTarget } from "../../lib/cosi/remote/access_policy.ts";
import type { Selection } from "../../lib/cosi/state/state.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { LABEL_CACHED_MACHINE } from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { TALOS_CACHE_NAMESPACE } from "../../resources/namespaces.ts";
import { ON_REQUEST } from "./kinds.ts";
import { createSessionStartLimiter } from "./starts.ts";

export interface CopyRequestsOptions {
  readonly state: StateView;
  readonly clock: Clock;
  /** Whether this process has reached a machine, or has given up. */
  readonly isObserved: (machine: string) => boolean;
  /** Makes a machine's session copy the requested types, if it has a session. */
  readonly copyRequested: (machine: string) => Promise<unknown> | undefined;
}

/** What clients have asked for. */
export interface CopyRequests {
  /** Resolves when the machines that answer are copied. Returns nothing for any other kind. */
  readonly request: (query: AccessTarget & Selection) => Promise<void> | undefined;
  has(type: string, machine: string): boolean;
  /** Ends the waiting of all requests. */
  close(): void;
}

const ALL_MACHINES = "*";

/** A read is answered without the remaining machines when none has answered for this long, in ms. */
const SILENCE_MS = 10_000;

const POLL_MS = 100;

/** Clients may name machines that do not exist. Further requests count for all machines. */
const MAX_REQUESTS = 10_000;

function machinesOf({ id, labelQueries = [] }: AccessTarget & Selection): readonly string[] {
  if (id !== undefined) return id.split("/", 1);
  if (labelQueries.length === 0) return [ALL_MACHINES];
  return labelQueries.flatMap(({ terms }) =>
    terms.find(({ key, op, invert }) =>
      key === LABEL_CACHED_MACHINE && !invert && (op === "equal" || op === "in")
    )?.values ?? ALL_MACHINES
  );
}

/** Creates an empty set of requests. */
export function createCopyRequests(options: CopyRequestsOptions): CopyRequests {
  const { state, clock, isObserved, copyRequested } = options;
  const requests = new Map<string, Promise<void>>();
  const stop = new AbortController();
  const { signal } = stop;
  const turns = createSessionStartLimiter({ atOnce: 32, timeoutMs: 1_000, clock });
  const copy = async (machines: readonly string[]): Promise<void> => {
    // A session that starts later copies the requested types with its first lists.
    const [left, unobserved] = [new Set(machines), new Set(machines)];
    const done = new AbortController();
    let silentMs = 0;
    const copyOne = async (machine: string): Promise<void> => {
      const endTurn = await turns.begin(signal);
      await copyRequested(machine);
      endTurn();
      silentMs = 0;
      if (left.delete(machine) && left.size === 0) done.abort();
    };
    for (; left.size > 0 && silentMs < SILENCE_MS && !signal.aborted; silentMs += POLL_MS) {
      for (const id of unobserved) {
        if (!isObserved(id) && peekResource(state, Machine, id)?.spec.connected) continue;
        unobserved.delete(id);
        void copyOne(id);
      }
      await clock.sleep(POLL_MS, done.signal);
    }
  };
  const find = (type: string, machine: string): Promise<void> | undefined =>
    requests.get(`${type}/${machine}`) ?? requests.get(`${type}/${ALL_MACHINES}`);
  const add = (type: string, machine: string): Promise<void> => {
    const isAll = machine === ALL_MACHINES || requests.size >= MAX_REQUESTS;
    const copied = copy(isAll ? state.snapshot(Machine).map((raw) => raw.metadata.id) : [machine]);
    requests.set(`${type}/${isAll ? ALL_MACHINES : machine}`, copied);
    return copied;
  };
  return {
    request: (query) => {
      const { namespace, type } = query;
      if (namespace !== TALOS_CACHE_NAMESPACE || !ON_REQUEST.has(type)) return undefined;
      const copied = machinesOf(query).map((machine) => find(type, machine) ?? add(type, machine));
      return Promise.all(copied).then(() => {});
    },
    has: (type, machine) => requests.size > 0 && find(type, machine) !== undefined,
    close: () => stop.abort(),
  };
}
