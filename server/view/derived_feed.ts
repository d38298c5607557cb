// SPDX-License-Identifier: AGPL-3.0-or-later

/** Streams an answer that is computed again whenever a resource that it has read changes. @module */

import { isSameBytes } from "../../lib/base/bytes.ts";
import type { Kind, Metadata } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { UpdateSchema } from "../../proto/gen/batuta/view_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { encodeMessage } from "../../lib/rpc/grpc/service.ts";
import {
  type Content,
  type Feed,
  listen,
  type Subscription,
  UpdateThrottle,
} from "./subscription.ts";

/** The result of one computation. */
export interface Answer {
  readonly content: Content;
  /** When the answer may differ although no resource has changed. */
  readonly expiresInMs?: number | undefined;
}

/** An answer uses about 10% of the thread, unless that would delay updates too long. */
const REST_MS_PER_READ = 0.1;
const LONGEST_REST_MS = 5_000;

/** Creates the feed. */
export function derivedFeed(
  state: StateCore,
  subscription: Subscription,
  compute: (state: StateView) => Answer | Promise<Answer>,
): Feed {
  const { signal, clock } = subscription;
  const pacer = new UpdateThrottle();
  // Watch only the few declared kinds, because a query may name any number of other kinds.
  const unwatched = new Map<string, Kind>(CATALOGUE.map((kind) => [kind.type, kind]));
  // The IDs, label values and whole types that the last answer has read.
  const [values, labels] = [new Set<string | undefined>(), new Set<string>()];
  const wasRead = (metadata: Metadata): boolean =>
    values.has(metadata.id) || values.has(metadata.type) ||
    labels.values().some((label) => values.has(metadata.labels[label]));
  let reads = 0;
  const watch = ({ type }: Kind, value: string): void => {
    signal.throwIfAborted();
    reads++;
    values.add(value);
    const kind = unwatched.get(type);
    if (kind === undefined || !unwatched.delete(type)) return;
    // The watch starts before the call returns, and is refused only when the server stops.
    state.openKindWatch(kind, { signal }).then(
      (watcher) => listen(watcher, ({ resource }) => wasRead(resource.metadata) && pacer.wake()),
      () => {},
    );
  };
  const watched: StateView = {
    peek(ref) {
      watch(ref, ref.id);
      return state.peek(ref);
    },
    snapshot(kind, selection) {
      const term = selection?.labelQueries?.[0]?.terms[0];
      if (term !== undefined) labels.add(term.key);
      watch(kind, term?.values[0] ?? kind.type);
      return state.snapshot(kind, selection);
    },
  };
  let sent: Uint8Array = new Uint8Array();
  let expiry = new AbortController();
  return () =>
    pacer.run(subscription, async () => {
      expiry.abort();
      values.clear();
      reads = 0;
      const { content, expiresInMs } = await compute(watched);
      const update = encodeMessage(UpdateSchema, { content });
      if (!isSameBytes(update, sent)) await subscription.send(sent = update);
      const { signal: replaced } = expiry = new AbortController();
      if (expiresInMs !== undefined) {
        void clock.sleep(expiresInMs, replaced).then(() => replaced.aborted || pacer.wake());
      }
      return Math.min(LONGEST_REST_MS, REST_MS_PER_READ * reads);
    }).finally(() => expiry.abort());
}
