// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A test client for the view service: subscribes as a browser tab does and records the updates.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import {
  type Explanation,
  type Failure,
  type FleetBatch,
  MachineState,
  type SubscribeRequestSchema,
  type Update,
  ViewService,
} from "../../proto/gen/batuta/view_pb.ts";
import { type Channel, createClient } from "../../lib/rpc/client.ts";

type What = NonNullable<MessageInitShape<typeof SubscribeRequestSchema>["what"]>;

/** The data that one subscription has received. */
class Received {
  readonly rows = new Map<string, ReturnType<typeof rowsOf>[number]>();
  readonly resources = new Map<string, RawResource>();
  readonly removed: string[] = [];
  readonly lines: string[] = [];
  explanation: Explanation | undefined;
  failure: Failure | undefined;
  isSynced = false;
  updates = 0;
  total = 0;
  lastChange = 0n;

  take({ case: kind, value }: Update["content"]): void {
    this.updates++;
    if (kind === "synced") this.isSynced = true;
    if (kind === "failure") this.failure = value;
    if (kind === "explanation") this.explanation = value;
    if (kind === "lastChange") this.lastChange = value;
    if (kind === "lines") this.lines.push(...value.lines);
    if (kind === "fleet") { for (const row of rowsOf(value)) this.rows.set(row.id, row); }
    if (kind === "resources") {
      this.total = value.total;
      for (const raw of value.resources.map(RawResource.fromWire)) {
        this.resources.set(raw.metadata.id, raw);
      }
    }
    for (const id of kind === "fleet" || kind === "resources" ? value.removed : []) {
      this.removed.push(id);
      this.rows.delete(id);
      this.resources.delete(id);
    }
  }
}

function rowsOf(batch: FleetBatch) {
  const text = (index = 0): string => batch.strings[index] ?? "";
  return batch.ids.map((id, at) => ({
    id,
    name: batch.names[at],
    addresses: batch.addresses[at],
    serial: batch.serials[at],
    state: MachineState[batch.state[at] ?? 0],
    cluster: text(batch.cluster[at]),
    reason: text(batch.reason[at]),
    labels: batch.labels.splice(0, batch.labelCounts[at]).map((index) => text(index)),
  }));
}

/** Opens a session; `ended` gives the error of its stream. */
export async function openTab({ channel }: { readonly channel: Channel }) {
  const client = createClient(ViewService, channel);
  const stop = new AbortController();
  const updates = client.follow({}, { signal: stop.signal })[Symbol.asyncIterator]();
  const { session } = (await updates.next()).value as Update;
  const all = [new Received()];
  const read = async (): Promise<void> => {
    for await (const { key, content } of { [Symbol.asyncIterator]: () => updates }) {
      all[key]?.take(content);
    }
  };
  const ended = read().catch((error: unknown) => error);
  return {
    client,
    session,
    ended,
    /** Subscribes and waits until the initial data has arrived. Keys start at 1. */
    async subscribe(what: What): Promise<Received> {
      const received = new Received();
      await client.subscribe({ session, key: all.push(received) - 1, what });
      await poll(() => ok(received.isSynced, received.failure?.message ?? ""));
      return received;
    },
    async [Symbol.asyncDispose]() {
      stop.abort();
      await ended;
    },
  };
}
